package networks

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// projectMembers is a cluster that tells the manager of each entry, as a node does.
type projectMembers struct {
	membership.Peers
	*cluster
	manager *Manager
}

func (p projectMembers) View(fn func(*ipam.State)) { p.cluster.View(fn) }

func (p projectMembers) Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error {
	defer p.manager.Changed()
	return p.cluster.Propose(ctx, c, more...)
}

func (projectMembers) EachPeer(func(ipam.Node)) {}

func (projectMembers) RangesInUse(context.Context) map[netip.Prefix]string {
	return map[netip.Prefix]string{netip.MustParsePrefix("172.31.0.0/16"): "a"}
}

func (c *cluster) backend(m *Manager) *Backend {
	return &Backend{ID: node, Parts: func() (*Parts, error) {
		return &Parts{Members: projectMembers{cluster: c, manager: m}, Manager: m}, nil
	}}
}

func shop(networks ...api.ProjectNetwork) api.ProjectSpec {
	return api.ProjectSpec{Name: "shop", Networks: networks}
}

// TestProjectAfterReboot: the saved plan suffices, with an old replica and no leader.
func TestProjectAfterReboot(t *testing.T) {
	t.Parallel()
	c, dir, spec := &cluster{t: t, state: state(t)}, t.TempDir(), shop(api.ProjectNetwork{Name: "front"})
	m, stop := c.start(dir)
	if up, err := c.backend(m).UpProject(t.Context(), spec); err != nil || len(up.Added) != 1 {
		t.Fatal(up, err)
	}
	if l, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("a"), Network: "front"}); err != nil || l.Addr.String() != "172.30.252.2" {
		t.Errorf("below the host's range: %s, %v", l.Addr, err)
	}
	stop()

	c.state, c.alone = state(t), true
	m, stop = c.start(dir)
	defer stop()
	if up, err := c.backend(m).UpProject(t.Context(), spec); err != nil || len(up.Added) != 0 {
		t.Error(up, err)
	}
	if _, err := c.backend(m).UpProject(t.Context(), shop(api.ProjectNetwork{Name: "front", Internal: true})); !errors.Is(err, raftstore.ErrNoLeader) {
		t.Errorf("a network that is to become internal: %v", err)
	}
}

// TestFailedUpLeavesNoNetwork: the kernel refuses the network, and the caller gives up.
func TestFailedUpLeavesNoNetwork(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t), refuses: errors.New("out of memory")}
	m, stop := c.start(t.TempDir())
	defer stop()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		_, err := c.backend(m).UpProject(ctx, shop(api.ProjectNetwork{Name: "front"}))
		result <- err
	}()
	c.until("the network fails", func() bool { return strings.Contains(fmt.Sprint(m.Failure()), "network front") })
	cancel()
	if err := <-result; err == nil {
		t.Error("no error")
	}
	c.View(func(s *ipam.State) {
		if _, exists := s.Network("front"); exists {
			t.Error("the network is left behind")
		}
	})
}

func TestAddressesOfFixedSubnet(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t)}
	m, stop := c.start(t.TempDir())
	defer stop()
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	plain := api.ProjectNetwork{Name: "plain", Subnet: prefix("172.20.0.0/29")}
	ranged := api.ProjectNetwork{Name: "ranged", Subnet: prefix("172.21.0.0/16"), IPRange: prefix("172.21.5.5/30"), Gateway: addr("172.21.5.6")}
	if _, err := c.backend(m).UpProject(t.Context(), shop(plain, ranged)); err != nil {
		t.Fatal(err)
	}
	for network, want := range map[string]string{"plain": "[172.20.0.4 172.20.0.5 172.20.0.6 172.20.0.2 172.20.0.3]", "ranged": "[172.21.5.4 172.21.5.5 172.21.5.7]"} {
		var got []netip.Addr
		for {
			l, err := m.Bind(t.Context(), holder.BindRequest{Owner: web(fmt.Sprint(network, len(got))), Network: network})
			if err != nil {
				if !errors.Is(err, ipam.ErrNoAvailableIP) || fmt.Sprint(got) != want {
					t.Errorf("%s: %v, then %v", network, got, err)
				}
				break
			}
			got = append(got, l.Addr)
		}
	}
	for want, wantErr := range map[string]error{"172.21.1.5": nil, "172.21.5.6": ipam.ErrAddressReserved} {
		if _, err := m.Bind(t.Context(), holder.BindRequest{Owner: web(want), Network: "ranged", Want: addr(want)}); !errors.Is(err, wantErr) {
			t.Errorf("%s: %v", want, err)
		}
	}
	_, err := c.backend(m).UpProject(t.Context(), shop(api.ProjectNetwork{Name: "third", Subnet: prefix("172.31.7.0/24")}))
	if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "the host of node a uses 172.31.0.0/16") {
		t.Errorf("a subnet that a host uses: %v", err)
	}
}

// TestClaimGrowsNetwork: a node that joined before the upgrade gets its subnet, or status says why not.
func TestClaimGrowsNetwork(t *testing.T) {
	t.Parallel()
	const first = ipam.NodeID("ffffffffffffffffffffffffffffffff")
	network := func(name, prefix string) ipam.Command {
		return ipam.CreateNetwork{Name: name, Prefix: netip.MustParsePrefix(prefix), SubnetBits: 24, Namespaces: "default"}
	}
	c := &cluster{t: t, state: ipam.New()}
	apply(t, c.state, ipam.InitCluster{ClusterID: "00112233445566778899aabbccddeeff", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: first, Name: "first", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: first, Network: ipam.DefaultNetwork},
		network("far", "10.99.0.0/24"), network("shop", "172.31.255.0/24"),
		ipam.RegisterNode{Node: node, Name: "a", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: node, Network: ipam.DefaultNetwork})
	m, stop := c.start(t.TempDir())
	defer stop()
	c.until("shop grows, and far is named", func() bool {
		m.Changed()
		checks := m.Checks()
		return m.byNetwork("shop") != nil && len(checks) == 1 && strings.HasPrefix(checks[0].Reason, "node a has no subnet in network far: ") &&
			strings.HasSuffix(checks[0].Problem, "stellar network set far --add-subnet PREFIX") && strings.Contains(checks[0].Fix, "as soon as there is room")
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := len(c.ingress.Networks); got != 4 {
		t.Errorf("ingress has %d prefixes: %v", got, c.ingress.Networks)
	}
}
