package dockernet

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/wait"
)

// newNftablesBed has a dockerd with the nftables backend, in a cluster whose network mesh has --docker.
func newNftablesBed(t *testing.T) *keeperBed {
	b := newKeeperBed(t)
	b.locked(func() { b.firewall = "nftables" })
	b.cluster.ID = "one"
	b.addStellarNetwork(StellarNetwork{Name: "mesh", Everywhere: true})
	return b
}

// wantAutomatic runs a maintenance round, and checks that Docker has an ordinary network that is connected.
func (b *keeperBed) wantAutomatic(k *Keeper, name string) {
	b.t.Helper()
	b.wantProblem(k, "")
	n := b.inDocker(name)
	if !n.exists() || n.isManaged() || n.Internal != b.cluster.Networks[name].Internal {
		b.t.Fatalf("Docker has %+v", n.networkFields)
	}
	b.wantNetwork(k, name, n.ID, name)
}

func (b *keeperBed) prune(name string) { b.locked(func() { delete(b.networks, name) }) }

func TestNftablesBackendGetsConnectedNetwork(t *testing.T) {
	t.Parallel()
	b := newNftablesBed(t)
	b.setPID("")
	b.wantProblem(b.newKeeper(), "systemctl start docker")
	b.setPID(strconv.Itoa(os.Getpid()))
	b.wantAutomatic(b.newKeeper(), "mesh")

	k := b.newKeeper() // The agent restarts.
	b.prune("mesh")
	if k.Pending(t.Context(), []string{"mesh"}) == nil {
		t.Error("a pruned network is not pending")
	}
	b.locked(func() { b.refused = "mesh" })
	b.wantProblem(k, "no chain")
	b.locked(func() { b.refused = "" })
	b.wantAutomatic(k, "mesh")
	wait.Until(t, "nothing is pending", func() error { return k.Pending(t.Context(), []string{"mesh"}) })

	b.addStellarNetwork(StellarNetwork{Name: "mesh", Everywhere: true, Internal: true})
	b.wantAutomatic(k, "mesh")

	delete(b.cluster.Networks, "mesh")
	b.wantProblem(k, "")
	b.wantUntouched(k)
}

func TestAutomaticConnectionAfterDisconnect(t *testing.T) {
	t.Parallel()
	b := newNftablesBed(t)
	k := b.newKeeper()
	b.wantAutomatic(k, "mesh")
	_, err := k.Disconnect(t.Context(), api.DockerDisconnection{})
	b.must(err)
	b.wantProblem(k, "stellar docker connect mesh")
	b.wantNetwork(k, "mesh", b.inDocker("mesh").ID, "")

	_, err = k.createAndRecord(t.Context(), connectionOf("mesh"))
	b.must(err)
	b.prune("mesh")
	b.wantAutomatic(k, "mesh")
}

// TestNftablesBackendLeavesNetworksInUse uses the network shop, which has a container.
func TestNftablesBackendLeavesNetworksInUse(t *testing.T) {
	t.Parallel()
	b := newNftablesBed(t)
	delete(b.cluster.Networks, "mesh")
	b.addStellarNetwork(StellarNetwork{Name: "shop", Everywhere: true})
	k := b.newKeeper()
	b.wantProblem(k, "stellar docker connect shop")
	b.wantUntouched(k)

	b.prune("shop")
	b.wantAutomatic(k, "shop")
	delete(b.cluster.Networks, "shop")
	b.wantProblem(k, "no longer exists")
	if !b.inDocker("shop").exists() {
		t.Error("the agent has removed a network with a container")
	}
}

func TestUsersConnectedNetworkIsNotMaintained(t *testing.T) {
	t.Parallel()
	b := newNftablesBed(t)
	b.addStellarNetwork(StellarNetwork{Name: "wiki", Everywhere: true})
	k := b.newKeeper()
	_, err := k.createAndRecord(t.Context(), connectionOf("wiki"))
	b.must(err)
	b.prune("wiki") // as `docker compose down` does
	b.wantProblem(k, "")
	if b.inDocker("wiki").exists() {
		t.Error("the agent has created the network")
	}
}

func TestBackendChangesToNftables(t *testing.T) {
	t.Parallel()
	b := newKeeperBed(t)
	b.prune("shop")
	for _, name := range []string{"shop", "blog"} {
		n := b.cluster.Networks[name]
		n.Everywhere = true
		b.cluster.Networks[name] = n
	}
	k := b.newKeeper()
	b.wantProblem(k, "")
	b.locked(func() { b.firewall = "nftables" })
	b.wantProblem(k, "managed network shop, because Docker's firewall backend is nftables")
	if !b.inDocker("shop").isManaged() {
		t.Error("the agent has replaced a network with a container")
	}
	b.wantNetwork(k, "blog", b.inDocker("blog").ID, "blog")
}

func TestAutomaticConnectionKeepsDefaultOptions(t *testing.T) {
	t.Parallel()
	for option, problem := range map[string]string{iccOption: "enable_icc=false", "com.docker.network.bridge.sealed": "unknown option"} {
		b := newNftablesBed(t)
		b.locked(func() { b.defaultOptions = map[string]string{option: "false"} })
		k := b.newKeeper()
		b.wantProblem(k, problem)
		b.wantNetwork(k, "mesh", b.inDocker("mesh").ID, "")
	}
}

func TestConnectIfUnmanageable(t *testing.T) {
	t.Parallel()
	for backend, want := range map[string]bool{"iptables": false, "nftables": true} {
		b := newKeeperBed(t)
		b.locked(func() { b.firewall = backend })
		k, _ := b.run()
		b.must(k.ConnectIfUnmanageable(t.Context(), "wiki"))
		b.wantUntouched(k)
		b.must(k.ConnectIfUnmanageable(t.Context(), "blog"))
		if exists, connected := b.inDocker("blog").exists(), k.Connects("blog"); exists != want || connected != want {
			t.Errorf("%s: exists: %t, connected: %t", backend, exists, connected)
		}
	}
}

// TestRestoredConnectionBecomesAutomatic loses the agent's files, as before `stellar cluster join --replace`.
func TestRestoredConnectionBecomesAutomatic(t *testing.T) {
	t.Parallel()
	for _, keepsDocker := range []bool{false, true} {
		b := newNftablesBed(t)
		b.wantAutomatic(b.newKeeper(), "mesh")
		published := b.newKeeper().ListedIn(b.cluster.ID)
		b.must(os.Remove(filepath.Join(b.dir, ConnectionFile)))
		if !keepsDocker {
			b.prune("mesh")
		}
		k := b.newKeeper()
		b.must(k.RestoreConnections(b.cluster.ID, published))
		b.wantAutomatic(k, "mesh")
		delete(b.cluster.Networks, "mesh")
		b.wantProblem(k, "")
		b.wantUntouched(k)
	}
}
