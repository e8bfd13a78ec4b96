package exits

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/routes"
)

const mailBridge, otherBridge = "br-0123456789ab", "br-ba9876543210"

// fakeDocker has the network mail_default connected. Its dockerd does not answer while bridges is nil.
type fakeDocker struct {
	bridges atomic.Pointer[map[string]string]
}

func (*fakeDocker) Members(string) map[string]string {
	return map[string]string{"mail_default": "mail"}
}

func (d *fakeDocker) Bridges(context.Context) (map[string]string, error) {
	if bridges := d.bridges.Load(); bridges != nil {
		return *bridges, nil
	}
	return nil, errors.New("dockerd is not running")
}

// machine is the node home, whose data directory outlives its kernel.
type machine struct {
	t      *testing.T
	ns     *testx.NetNS
	file   string
	docker fakeDocker
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	need.Programs(t, "nft")
	m := &machine{t: t, ns: testx.NewNetNS(t), file: filepath.Join(t.TempDir(), File)}
	m.docker.bridges.Store(&map[string]string{mailBridge: "mail_default", otherBridge: "other_default"})
	return m
}

// start returns a new agent's Keeper after its first Sync.
func (m *machine) start() *Keeper {
	k := New(Config{Self: nodeID("home"), File: m.file, Tunnel: "stellar-wg", Namespace: m.ns.FD, Docker: &m.docker, Logger: slog.New(slog.DiscardHandler)})
	m.t.Cleanup(k.Close)
	k.Sync(m.t.Context())
	return k
}

func follow(k *Keeper, c *cluster) {
	k.Follow(Sources{Cluster: c, Peers: func() []routes.Peer { return nil }, RoleChanged: func() {}})
}

// locks describes the routing rules, the routing tables and the nftables ruleset.
func (m *machine) locks() string {
	return m.ns.Run(m.t, "sh", "-c", "(ip rule; ip -6 rule; ip route show table all; ip -6 route show table all) | grep 14700 | sort; nft -s list ruleset")
}

func (m *machine) expectLocks(when, want string) {
	m.t.Helper()
	if got := m.locks(); got != want {
		m.t.Errorf("%s, the kernel has\n%s\nwant\n%s", when, got, want)
	}
}

func TestLocksReturnAtBoot(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	c.setExit("mail", "server")
	k, ipv6 := m.start(), netip.MustParsePrefix("fd00:1:2::/96")
	follow(k, c)
	k.SetIPv6(t.Context(), ipv6)
	k.Sync(t.Context())
	subnet, before := k.State().Networks[0].Subnets[0], m.locks()
	for _, want := range []string{"iif " + mailBridge, "from " + subnet.String(), "from " + ula.From(ipv6).Subnet(subnet).String(), "table ip6 stellar-exit"} {
		if !strings.Contains(before, want) {
			t.Errorf("%q is missing from\n%s", want, before)
		}
	}

	m.ns = testx.NewNetNS(t)
	if err := RestoreLocks(m.file, m.ns.FD); err != nil {
		t.Error(err)
	}
	m.expectLocks("after a reboot with an agent that cannot start", before)

	m.ns = testx.NewNetNS(t)
	m.docker.bridges.Store(nil)
	k = m.start()
	m.expectLocks("after a reboot, without the cluster and without dockerd", before)
	follow(k, c.outdated(c.entries()-1))
	k.round(t.Context())
	m.expectLocks("with a replica from before the exit", before)

	c.setExit("mail", "")
	follow(k, c)
	k.Sync(t.Context())
	m.expectLocks("without an exit", "")
	k = m.start()
	follow(k, c.outdated(c.entries()-1))
	k.round(t.Context())
	m.expectLocks("with a replica from before the exit's removal", "")
}

func TestLocksOutliveTheirFile(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	c.setExit("mail", "server")
	k := m.start()
	follow(k, c)
	k.Sync(t.Context())
	before := m.locks()
	if err := os.WriteFile(m.file, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	k = m.start()
	follow(k, c.outdated(0))
	k.round(t.Context())
	m.expectLocks("with a damaged file and an empty replica", before)
}

func TestProviderNeighboursAreNotLocal(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	m.ns.Run(t, "sh", "-ec", "ip link add wan up type veth peer name lan; ip link set lan up; "+
		"ip address add 203.0.113.9/24 dev wan; ip route add default via 203.0.113.1; ip address add 198.51.100.1/24 dev lan")
	c.setExit("mail", "server")
	k := m.start()
	follow(k, c)
	wait.Until(t, "a round settles", func() error {
		if !k.round(t.Context()) {
			return fmt.Errorf("the state is %+v", k.State())
		}
		return nil
	})
	for address, want := range map[string]bool{"203.0.113.9": true, "203.0.113.10": false, "198.51.100.2": true} {
		if got := k.IsLocal(netip.MustParseAddr(address)); got != want {
			t.Errorf("IsLocal(%s) = %t, want %t", address, got, want)
		}
	}
}

func TestNodeWithoutExitHasNoLocks(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	c.setExit("mail", "home")
	k := m.start()
	follow(k, c)
	if !k.round(t.Context()) {
		t.Errorf("the round has not settled: %+v", k.State())
	}
	m.expectLocks("on the exit node", "")
}

func TestRunRepairsAndFollowsBridges(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	c.setExit("mail", "server")
	k := m.start()
	follow(k, c)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- k.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v, want the error of its context", err)
		}
	}()
	if err := k.Await(ctx, uint64(c.entries())); err != nil {
		t.Fatal(err)
	}
	before := m.locks()
	for _, damage := range []string{"nft flush ruleset", "ip rule del priority 32763", "ip -6 rule del priority 32763", "ip route flush table 1470016"} {
		m.ns.Run(t, "sh", "-c", damage)
		wait.Until(t, "the repair after "+damage, func() error {
			if now := m.locks(); now != before {
				return fmt.Errorf("the kernel has\n%s", now)
			}
			return nil
		})
	}

	const recreated = "br-00000000000f"
	m.docker.bridges.Store(nil)
	m.ns.Run(t, "sh", "-ec", "ip link add "+recreated+" type bridge; ip link add veth0123456 master "+recreated+" type veth")
	wait.Until(t, "the new bridge is reported", func() error {
		if state := k.State(); !slices.Equal(state.Unseen, []string{recreated}) || len(state.Problems) != 1 {
			return fmt.Errorf("the state is %+v", state)
		}
		return nil
	})
	m.docker.bridges.Store(&map[string]string{recreated: "mail_default"})
	wait.Until(t, "the new bridge uses the exit", func() error {
		if state := k.State(); state.Spec.Treatment(recreated, netip.Addr{}) != exitroute.Routed || len(state.Problems) > 0 {
			return fmt.Errorf("the state is %+v", state)
		}
		return nil
	})
}
