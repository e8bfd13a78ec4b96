package networks

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// cluster is a state that answers at once, and a kernel that keeps what it is told.
type cluster struct {
	t         *testing.T
	endpoints []netsetup.Endpoint // attached before the start
	docker    *dockernet.Keeper   // nil on a node without Docker

	mu      sync.Mutex // guards what follows
	state   *ipam.State
	alone   bool // no leader answers, and the state has not caught up
	ingress netsetup.Ingress
	ipv6    []netip.Prefix // of each call of SetIPv6
	specs   []netsetup.NetworkSpec
	refuses error            // of the kernel
	invalid map[string]error // networks that do not fit the node

	// The state catches up to current after that many calls of View; 0: it does not.
	views   int
	current *ipam.State
}

func (c *cluster) View(fn func(*ipam.State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn(c.state)
	if c.views--; c.views == 0 {
		c.state, c.alone = c.current, false
	}
}

func (c *cluster) CaughtUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.alone
}

func (c *cluster) Read(fn func(replica.View)) {
	c.View(func(s *ipam.State) { fn(replica.View{State: s, CaughtUp: !c.alone}) })
}

func (c *cluster) Barred() error { return nil }

type proposer struct{ *cluster }

func (c proposer) Propose(_ context.Context, e ipam.Envelope) ([]ipam.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.alone {
		return nil, raftstore.ErrNoLeader
	}
	data, err := e.Encode()
	if err != nil {
		return nil, err
	}
	out, err := c.state.Apply(c.state.Index()+1, data)
	return out.Results, err
}

func (c *cluster) Propose(ctx context.Context, cmd ipam.Command, more ...ipam.Command) error {
	results, err := proposer{c}.Propose(ctx, ipam.Envelope{Commands: append([]ipam.Command{cmd}, more...)})
	if err != nil {
		return err
	}
	return results[0].Err
}

func (c *cluster) SetNetworks(_ context.Context, specs []netsetup.NetworkSpec, _ []netsetup.Grant) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refuses == nil {
		c.specs = specs
	}
	return c.refuses
}

func (c *cluster) SetIPv6(_ context.Context, prefix netip.Prefix) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ipv6 = append(c.ipv6, prefix)
	return nil
}

func (c *cluster) SetIngress(_ context.Context, in netsetup.Ingress) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ingress = in
	return nil
}

func (c *cluster) InvalidNetworks([]netsetup.NetworkSpec) map[string]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Collect(maps.All(c.invalid))
}

func (c *cluster) NetworkFault(prefix netip.Prefix) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.ContainsFunc(c.specs, func(r netsetup.NetworkSpec) bool { return r.Prefix == prefix }) {
		return c.refuses
	}
	return nil
}

func (c *cluster) List(context.Context) ([]netsetup.Endpoint, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.endpoints, nil
}

// start runs a manager on a data directory until the returned function is called.
func (c *cluster) start(dir string) (m *Manager, stop func()) {
	c.t.Helper()
	var first Network
	first.Network, _ = c.state.Network(ipam.DefaultNetwork)
	first.Subnet, _ = c.state.SubnetIn(ipam.DefaultNetwork, node)
	m = New(Config{
		Node: node, File: filepath.Join(dir, "networks.json"), Cluster: c, Kernel: c, Logger: slog.New(slog.DiscardHandler),
		Allocator: holder.Config{Cluster: "00112233445566778899aabbccddeeff", JournalPath: filepath.Join(dir, "journal"), Store: proposer{c}, CommitWait: 50 * time.Millisecond},
		Phase:     func(phase string) { c.t.Fatal(phase) },
		Docker:    c.docker, DockerBridges: func() map[string]string { return nil },
	})
	if err := m.Start(c.t.Context(), first, c.endpoints); err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	return m, func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Error(err)
		}
	}
}

func (c *cluster) until(what string, ok func() bool) {
	c.t.Helper()
	wait.Until(c.t, what, func() error {
		if !ok() {
			return errors.New("not yet")
		}
		return nil
	})
}

func web(id string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: id, Created: 1, Interface: "eth0"}
}

// TestOutboundSubnets: a replica that is older than the remembered plan does not make an
// internal network an open one again.
func TestOutboundSubnets(t *testing.T) {
	t.Parallel()
	open := func() *ipam.State {
		c := &cluster{t: t, state: state(t)}
		if err := c.Propose(t.Context(), staging, ipam.SetNetwork{Name: "staging", Internal: new(false)}); err != nil {
			t.Fatal(err)
		}
		return c.state
	}
	c, dir := &cluster{t: t, state: open()}, t.TempDir()
	m, stop := c.start(dir)
	if got := m.OutboundSubnets(); len(got) != 2 || !staging.Prefix.Overlaps(got[0]) {
		t.Errorf("with an open network: %v", got)
	}
	if err := c.Propose(t.Context(), ipam.SetNetwork{Name: "staging", Internal: new(true)}); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	var index uint64
	c.View(func(s *ipam.State) { index = s.Access("staging").Changed })
	if _, err := m.InForce(t.Context(), index); err != nil {
		t.Fatal(err)
	}
	stop()

	c.state, c.alone = open(), true
	m, stop = c.start(dir)
	defer stop()
	if got := m.OutboundSubnets(); len(got) != 1 || staging.Prefix.Overlaps(got[0]) {
		t.Errorf("after a start with an old replica: %v", got)
	}
}

// TestManager: a network comes while the node works, is there after a start without a leader,
// and ends when its last address has been released.
func TestManager(t *testing.T) {
	t.Parallel()
	c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
	m, stop := c.start(dir)
	if _, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("x"), Network: "staging"}); !errors.Is(err, ipam.ErrNoAvailableSubnets) {
		t.Errorf("in a network that is not there: %v", err)
	}
	if err := c.Propose(t.Context(), staging); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	var index uint64
	c.View(func(s *ipam.State) { index = s.Access("staging").Changed })
	if at, err := m.InForce(t.Context(), index); at < index || err != nil {
		t.Fatalf("in force is %d of %d: %v", at, index, err)
	}
	got, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("x"), Network: "staging"})
	if err != nil || got.Network != "staging" || !staging.Prefix.Contains(got.Addr) || m.Of(got.Addr).Name != "staging" {
		t.Fatalf("%+v, %v", got, err)
	}
	if !slices.Equal(m.Names(), []string{"default", "staging"}) || m.Admits("staging", "team-a") || !m.Admits("staging", "default") || !m.Admits("default", "team-a") {
		t.Errorf("networks %v", m.Names())
	}
	stop()

	// The replica is older than what was in force, and nobody answers.
	now := c.state
	c.state, c.alone = state(t), true
	m, stop = c.start(dir)
	if l, ok := m.Lookup(web("x")); !ok || l.Addr != got.Addr || len(c.specs) != 1 {
		t.Errorf("after a start without a leader: %+v, %+v", l, c.specs)
	}
	if _, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("y"), Network: "staging"}); err != nil {
		t.Errorf("without a leader: %v", err)
	}
	c.mu.Lock()
	c.state, c.alone = now, false
	c.mu.Unlock()

	if err := c.Propose(t.Context(), ipam.RemoveNetwork{Name: "staging", Force: true}); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	c.until("the network is gone", func() bool { return m.Gone(got.Addr) && !slices.Contains(m.Names(), "staging") })
	for _, id := range []string{"x", "y"} {
		if err := m.Release(t.Context(), web(id)); err != nil {
			t.Error(err)
		}
	}
	c.until("its allocator is gone", func() bool { return len(m.Subnets()) == 1 && !m.Gone(got.Addr) })

	// A kernel that refuses keeps a new network from being used.
	c.mu.Lock()
	c.refuses = errors.New("nftables")
	c.mu.Unlock()
	if err := c.Propose(t.Context(), staging); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	c.View(func(s *ipam.State) { index = s.Access("staging").Changed })
	brief, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if at, err := m.InForce(brief, index); at >= index || err == nil {
		t.Errorf("in force without isolation: %d, %v", at, err)
	}
	c.mu.Lock()
	c.refuses = nil
	c.mu.Unlock()
	if _, err := m.InForce(t.Context(), index); err != nil {
		t.Error(err)
	}
	stop()
}
