package networks

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// lostReply is a cluster whose leader gets a proposal, and whose answer never arrives.
type lostReply struct{ projectMembers }

func (lostReply) Propose(context.Context, ipam.Command, ...ipam.Command) error {
	return errors.Join(raftstore.ErrUnknownOutcome, raftstore.ErrNoLeader)
}

func (c *cluster) setAlone(alone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.alone = alone
}

// change applies commands in one entry.
func (c *cluster) change(commands ...ipam.Command) {
	c.t.Helper()
	c.View(func(s *ipam.State) { apply(c.t, s, commands...) })
}

func (c *cluster) up(m *Manager) {
	c.t.Helper()
	if _, err := c.backend(m).UpProject(c.t.Context(), shop(api.ProjectNetwork{Name: "front"})); err != nil {
		c.t.Fatal(err)
	}
}

func bindFront(t *testing.T, m *Manager) (holder.Lease, error) {
	return m.Bind(t.Context(), holder.BindRequest{Owner: web("a"), Network: "front"})
}

// TestDownWithUnknownOutcome: the subnet may be free, so only a leader brings the project up again.
func TestDownWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	for name, committed := range map[string]bool{"committed": true, "lost": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
			m, stop := c.start(dir)
			defer func() { stop() }()
			c.up(m)
			c.setAlone(true)
			down := func(b *Backend, want error) {
				t.Helper()
				if _, err := b.DownProject(t.Context(), "shop"); !errors.Is(err, want) {
					t.Fatalf("down: %v, want %v", err, want)
				}
			}
			restart := func() {
				stop()
				m, stop = c.start(dir)
			}
			down(c.backend(m), raftstore.ErrNoLeader)
			c.up(m) // that down has reached no leader
			restart()
			c.up(m)

			down(&Backend{ID: node, Parts: func() (*Parts, error) { return &Parts{Members: lostReply{projectMembers{cluster: c}}, Manager: m}, nil }}, raftstore.ErrUnknownOutcome)
			for _, when := range []string{"at once", "after a second down and a restart"} {
				if _, err := c.backend(m).UpProject(t.Context(), shop(api.ProjectNetwork{Name: "front"})); !errors.Is(err, raftstore.ErrNoLeader) {
					t.Errorf("up %s: %v", when, err)
				}
				if l, err := bindFront(t, m); err == nil {
					t.Fatalf("%s is bound %s", l.Addr, when)
				}
				down(c.backend(m), raftstore.ErrNoLeader)
				restart()
			}

			if committed {
				c.change(ipam.DownProject{Node: node, Project: "shop", Networks: []string{"front"}})
			}
			c.setAlone(false)
			c.up(m)
			if _, err := bindFront(t, m); err != nil {
				t.Errorf("after up with a leader: %v", err)
			}
			c.setAlone(true)
			restart()
			c.up(m)
		})
	}
}

// TestLostProjectSubnetIsGone: the network stays on another node, and this node's subnet is free.
func TestLostProjectSubnetIsGone(t *testing.T) {
	t.Parallel()
	const other = ipam.NodeID("ffffffffffffffffffffffffffffffff")
	c := &cluster{t: t, state: state(t, ipam.RegisterNode{Node: other, Name: "b", Mode: ipam.ModeBridge})}
	m, stop := c.start(t.TempDir())
	defer stop()
	c.up(m)
	join := upCommand(other, shop(api.ProjectNetwork{Name: "front"}))
	join.Join = true
	c.change(join)
	c.setAlone(true)
	l, err := bindFront(t, m)
	if err != nil {
		t.Fatal(err)
	}
	c.change(ipam.DownProject{Node: node, Project: "shop", Networks: []string{"front"}})
	m.Changed()
	c.until("the subnet is retired", func() bool { return !m.plan.Load().network("front").joinedFor("shop") })
	if !m.Gone(l.Addr) || c.kernelServes(l.Addr) {
		t.Errorf("%s: gone %t, in a subnet of the kernel %t", l.Addr, m.Gone(l.Addr), c.kernelServes(l.Addr))
	}
}

// kernelServes reports whether the kernel has a subnet of this node in the prefix that contains addr.
func (c *cluster) kernelServes(addr netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.specs, func(s netsetup.NetworkSpec) bool { return s.Prefix.Contains(addr) && s.Subnet.IsValid() })
}

// TestReusedPrefixWaitsForLeftovers: the node learns in one step that a network was removed and
// that another has its prefix.
func TestReusedPrefixWaitsForLeftovers(t *testing.T) {
	t.Parallel()
	for name, atStart := range map[string]bool{"running": false, "at the start": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
			m, stop := c.start(dir)
			defer func() { stop() }()
			c.up(m)
			l, err := bindFront(t, m)
			if err != nil {
				t.Fatal(err)
			}
			if atStart {
				stop()
				c.endpoints = []netsetup.Endpoint{{Owner: l.Owner, Addr: l.Addr}}
			}
			c.change(ipam.RemoveNetwork{Name: "front", Force: true},
				ipam.CreateNetwork{Name: "next", Prefix: m.Of(l.Addr).Prefix, SubnetBits: 24, Namespaces: "default"})
			if atStart {
				m, stop = c.start(dir)
			}
			m.Changed()
			c.until("the plan is followed", func() bool { return slices.Contains(m.Names(), "next") })
			if !m.Gone(l.Addr) || c.kernelServes(l.Addr) {
				t.Fatalf("%s: gone %t, in a subnet of the kernel %t", l.Addr, m.Gone(l.Addr), c.kernelServes(l.Addr))
			}
			c.mu.Lock()
			c.endpoints = nil
			c.mu.Unlock()
			m.Attached(l.Owner, false)
			if err := m.Release(t.Context(), l.Owner); err != nil {
				t.Fatal(err)
			}
			c.until("the new network is usable", func() bool { return m.byNetwork("next") != nil && c.kernelServes(l.Addr) && m.Failure() == nil })
		})
	}
}

// TestUpWithUnknownOutcome: just after the leader has died, up fails as it does some seconds later.
func TestUpWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t)}
	m, stop := c.start(t.TempDir())
	defer stop()
	b := &Backend{ID: node, Parts: func() (*Parts, error) { return &Parts{Members: lostReply{projectMembers{cluster: c}}, Manager: m}, nil }}
	if _, err := b.UpProject(t.Context(), shop(api.ProjectNetwork{Name: "front"})); api.CodeOf(err) != api.CodeNoLeader {
		t.Errorf("up: %v with code %s, want %s", err, api.CodeOf(err), api.CodeNoLeader)
	}
}
