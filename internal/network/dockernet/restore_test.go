package dockernet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// newFreshBed returns a connectionBed whose machine has no connections.
func newFreshBed(t *testing.T) *connectionBed {
	b := newConnectionBed(t)
	b.must(os.Remove(filepath.Join(b.dir, ConnectionFile)))
	return b
}

// TestRestoredConnectionIsChecked creates Docker's network after the connection was restored.
func TestRestoredConnectionIsChecked(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		network networkFields
		problem string
	}{
		{},
		{networkFields{Internal: true}, "it is internal"},
		{networkFields{Options: map[string]string{iccOption: "false"}}, "enable_icc=false"},
		{networkFields{Options: map[string]string{"com.docker.network.bridge.sealed": "true"}}, "unknown option"},
	} {
		b := newFreshBed(t)
		b.network.Store(nil)
		stellar := b.cluster.Networks["proxy"]
		stellar.Everywhere = false // The agent would create a network with --docker itself.
		b.cluster.Networks["proxy"] = stellar
		k := b.newKeeper()
		b.must(k.RestoreConnections("one", map[string]Listed{"proxy": {Name: "proxy"}}))
		b.wantProblem(k, "")

		tt.network.Name, tt.network.ID = "proxy", "bbbb"
		b.network.Store(&tt.network)
		want := "proxy"
		if tt.problem != "" {
			want = ""
		}
		b.wantNetwork(k, "proxy", "", want) // A container starts before the next round.
		b.wantProblem(k, tt.problem)
		b.wantNetwork(b.newKeeper(), "proxy", "bbbb", want)
	}
}

// TestManagedNetworkIsRestoredAsConnection lets plain Docker create a network that was managed on the former machine.
func TestManagedNetworkIsRestoredAsConnection(t *testing.T) {
	t.Parallel()
	revert := func(b *connectionBed) {
		reverted := record{DockerNetworkSpec: api.DockerNetworkSpec{Name: "proxy", Network: "proxy", Obstacle: revertedObstacle}}
		b.must(b.newKeeper().store.update(func(all records) { all["proxy"] = reverted }))
	}
	disconnect := func(b *connectionBed) {
		_, err := b.newKeeper().Disconnect(b.t.Context(), api.DockerDisconnection{Networks: []api.DockerNetworkSpec{{Name: "proxy"}}})
		b.must(err)
	}
	for _, tt := range []struct {
		name, owner, label string
		prepare            func(*connectionBed)
		want               string
		isListed           bool
	}{
		{name: "the project's network", owner: "shop", label: "shop", want: "proxy", isListed: true},
		{name: "an external network", owner: "_proxy", want: "proxy", isListed: true},
		{name: "another project's network", owner: "shop", label: "blog", isListed: true},
		{name: "not created by compose", owner: "shop", isListed: true},
		{name: "reverted", owner: "shop", label: "shop", prepare: revert},
		{name: "disconnected", owner: "shop", label: "shop", prepare: disconnect},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := newFreshBed(t)
			b.cluster.Networks["proxy"] = StellarNetwork{Name: "proxy", Project: tt.owner, Subnet: b.cluster.Networks["proxy"].Subnet}
			if tt.prepare != nil {
				tt.prepare(b)
			}
			k, inherited := b.newKeeper(), Listed{Name: "proxy", Managed: true}
			b.must(k.RestoreConnections("one", map[string]Listed{"proxy": inherited}))
			b.network.Store(&networkFields{Name: "proxy", ID: "bbbb", Labels: map[string]string{composeProjectLabel: tt.label}})
			b.wantNetwork(k, "proxy", "", tt.want)
			if got := k.ListedIn("one")["proxy"]; (got == inherited) != tt.isListed {
				t.Errorf("the next machine would inherit %+v", got)
			}
			if tt.isListed && tt.want == "" {
				b.wantProblem(k, "its compose project is not the owner of the Stellar network proxy; type `stellar docker connect proxy`")
			}
		})
	}
}

// TestNetworkWithDockerOptionIsNotConnected creates the Stellar network again, with --docker, after the restore.
func TestNetworkWithDockerOptionIsNotConnected(t *testing.T) {
	t.Parallel()
	b := newFreshBed(t)
	k := b.newKeeper()
	b.must(k.RestoreConnections("one", map[string]Listed{"proxy": {Name: "proxy", Managed: true}}))
	k.round(t.Context())
	b.wantNetwork(k, "proxy", "aaaa", "")
}

func TestConnectRefusesUnknownOptionAfterRestore(t *testing.T) {
	t.Parallel()
	later := defaultNetwork("proxy")
	later.Options = map[string]string{"com.docker.network.bridge.sealed": "true"}
	if err := (connections{"proxy": {Restored: true}}).refuseUnknownOption("proxy", later); err == nil {
		t.Error("the network was accepted")
	}
}

func TestOwnStateOverrulesRestore(t *testing.T) {
	t.Parallel()
	connect := func(k *Keeper, name string, c connection) error {
		return k.connections.update(func(all connections) { all[name] = c })
	}
	manage := func(k *Keeper, spec api.DockerNetworkSpec) error {
		return k.store.update(func(all records) { all[spec.Name] = record{DockerNetworkSpec: spec} })
	}
	for _, tt := range []struct {
		name     string
		prepare  func(*Keeper) error
		restored bool
	}{
		{"fresh", func(*Keeper) error { return nil }, true},
		{"connected in a former cluster", func(k *Keeper) error { return connect(k, "proxy", connection{Network: "proxy", Cluster: "former"}) }, true},
		{"connected elsewhere", func(k *Keeper) error { return connect(k, "proxy", connection{Network: "other", Cluster: "one"}) }, false},
		{"connected rival", func(k *Keeper) error { return connect(k, "other", connection{Network: "proxy", Cluster: "one"}) }, false},
		{"managed", func(k *Keeper) error { return manage(k, api.DockerNetworkSpec{Name: "proxy", Network: "other"}) }, false},
		{"managed rival", func(k *Keeper) error { return manage(k, api.DockerNetworkSpec{Name: "other", Network: "proxy"}) }, false},
		{"damaged disconnections", func(k *Keeper) error { return os.WriteFile(k.connections.disconnectionPath(), []byte("["), 0o600) }, false},
	} {
		b := newFreshBed(t)
		b.must(tt.prepare(b.newKeeper()))
		k := b.newKeeper()
		b.must(k.RestoreConnections("one", map[string]Listed{"proxy": {Name: "proxy"}, "built-in": {Name: "bridge"}}))
		if all := k.connections.all(); all["proxy"].Restored != tt.restored || all["bridge"].Restored {
			t.Errorf("%s: the connections are %+v", tt.name, all)
		}
	}
}

func TestDisconnectionLastsUntilConnect(t *testing.T) {
	t.Parallel()
	b := newConnectionBed(t)
	_, err := b.newKeeper().Disconnect(t.Context(), api.DockerDisconnection{})
	b.must(err)
	k := b.newKeeper()
	b.must(k.RestoreConnections("one", map[string]Listed{"proxy": {Name: "proxy"}}))
	b.wantNetwork(k, "proxy", "aaaa", "")

	b.must(k.connections.update(func(all connections) { all["proxy"] = connection{Network: "proxy", Cluster: "one"} }))
	b.must(os.WriteFile(filepath.Join(b.dir, ConnectionFile), []byte("{"), 0o600))
	k = b.newKeeper()
	b.must(k.RestoreConnections("one", map[string]Listed{"proxy": {Name: "proxy"}}))
	b.wantNetwork(k, "proxy", "aaaa", "proxy")
}

// TestInheritedSubnetWithoutConnection starts from a backup that lacks the connections.
func TestInheritedSubnetWithoutConnection(t *testing.T) {
	t.Parallel()
	b := newFreshBed(t)
	inherited := b.cluster.Networks["proxy"]
	inherited.Everywhere, inherited.Project = false, "_proxy"

	b.cluster.Networks = map[string]StellarNetwork{}
	k := b.newKeeper()
	b.wantProblem(k, "")
	b.cluster.Networks = map[string]StellarNetwork{"proxy": inherited}
	b.wantProblem(k, "") // A command has just joined the network.

	k = b.newKeeper()
	b.wantProblem(k, "type `stellar docker connect proxy`")
	b.wantNetwork(k, "proxy", "aaaa", "")
	_, err := k.Disconnect(t.Context(), api.DockerDisconnection{Networks: []api.DockerNetworkSpec{{Name: "proxy"}}})
	b.must(err)
	b.wantProblem(k, "")
}

// TestHintAfterRejoin checks the fix for a connection whose machine was removed, and has joined again.
func TestHintAfterRejoin(t *testing.T) {
	t.Parallel()
	cluster := Cluster{ID: "one", Networks: map[string]StellarNetwork{"front": {Name: "front", Project: "shop"}}}
	c := connection{Network: "front", Cluster: "one", Seen: isolation{ID: "aaaa"}}
	for name, want := range map[string]string{"shop_front": "`stellar docker connect shop_front --join`", "front": "`stellar docker connect front`"} {
		if got := c.problem(name, cluster).message; !strings.Contains(got, want) {
			t.Errorf("the problem is %q, want %s", got, want)
		}
	}
}
