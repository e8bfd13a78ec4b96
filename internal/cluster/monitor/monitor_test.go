package monitor

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

const (
	roundTrip = 150 * time.Millisecond
	// promise is how soon a dead replica leaves the answers.
	promise = 10 * time.Second
)

// network runs a monitor on synctest's clock. Peers answer unless they or their relay have a fault.
type network struct {
	*Monitor
	t *testing.T

	faultMu sync.Mutex // guards what follows
	faults  map[ipam.NodeID]fault
	probes  map[ipam.NodeID]int
}

type fault int

const (
	healthy  fault = iota
	silent         // probes time out
	noRoute        // probes fail at once
	ownFault       // probes cannot be sent
)

func target(id ipam.NodeID, interval time.Duration) Target {
	return Target{ID: id, Name: string(id), Path: "tunnel", Addr: netip.MustParseAddrPort("172.16.4.1:9"), Interval: interval}
}

func relayed(id, relay ipam.NodeID) Target {
	t := target(id, SlowInterval)
	t.Path, t.Relay = "relay", relay
	return t
}

func start(t *testing.T, saved Saved, faults map[ipam.NodeID]fault, targets ...Target) *network {
	n := &network{Monitor: New(Config{}, saved), t: t, faults: map[ipam.NodeID]fault{}, probes: map[ipam.NodeID]int{}}
	maps.Copy(n.faults, faults)
	n.probe = func(_ context.Context, to Target) result {
		n.faultMu.Lock()
		f := max(n.faults[to.ID], n.faults[to.Relay])
		n.probes[to.ID]++
		n.faultMu.Unlock()
		time.Sleep(map[fault]time.Duration{healthy: roundTrip, silent: probeTimeout}[f])
		return map[fault]result{healthy: answered, silent: unanswered, noRoute: unanswered, ownFault: inconclusive}[f]
	}
	n.Apply(Update{Targets: targets})
	var running sync.WaitGroup
	running.Go(func() { n.Run(t.Context()) })
	t.Cleanup(running.Wait)
	time.Sleep(time.Second)
	return n
}

func (n *network) set(id ipam.NodeID, f fault) {
	n.faultMu.Lock()
	defer n.faultMu.Unlock()
	n.faults[id] = f
}

// count returns how often a peer is probed while fn runs.
func (n *network) count(id ipam.NodeID, fn func()) int {
	n.faultMu.Lock()
	n.probes[id] = 0
	n.faultMu.Unlock()
	fn()
	n.faultMu.Lock()
	defer n.faultMu.Unlock()
	return n.probes[id]
}

func (n *network) after(d time.Duration, id ipam.NodeID, want State) Peer {
	n.t.Helper()
	time.Sleep(d)
	p := n.Snapshot().Of(id)
	if p.State != want {
		n.t.Errorf("after %s: %+v, want %s", d, p, want)
	}
	return p
}

// never fails the test if the peer is bad at any time within d.
func (n *network) never(d time.Duration, id ipam.NodeID, bad func(Peer) bool) {
	n.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if p := n.Snapshot().Of(id); bad(p) {
			n.t.Fatalf("%s before the end: %+v", time.Until(end), p)
		}
	}
}

func isDead(p Peer) bool { return p.State == Dead }

// TestDeadReplica: whenever a peer dies, it is dead in time if it has a replica or is asked for.
func TestDeadReplica(t *testing.T) {
	t.Parallel()
	for phase := time.Duration(0); phase < SlowInterval; phase += 1100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			n := start(t, Saved{}, nil, target("relay", TunnelInterval), target("replica", SlowInterval), relayed("far", "relay"), target("asked", SlowInterval))
			n.SetReplicated(map[ipam.NodeID]bool{"replica": true, "far": true})
			if p := n.after(phase, "far", Alive); p.RTT != roundTrip || p.Relay != "relay" || p.Silence < 0 {
				t.Errorf("%+v", p)
			}
			ids := []ipam.NodeID{"replica", "far", "asked"}
			for _, id := range ids {
				n.set(id, silent)
			}
			time.Sleep(time.Second)
			n.Use([]ipam.NodeID{"asked"})
			time.Sleep(promise - 2*time.Second)
			for _, id := range ids {
				if p := n.Snapshot().Of(id); !p.Down() {
					t.Errorf("phase %s: %+v", phase, p)
				}
				n.set(id, healthy)
			}
			n.after(2*time.Second, "replica", Alive)
		})
	}
}

// TestProbesArePaced: a probe that fails at once, as at an unreachable route, is not repeated at
// once, and a route that is away for a moment kills nobody. A peer that stays dead costs little.
func TestProbesArePaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, nil, target("a", FastInterval), target("b", SlowInterval))
		n.set("a", noRoute)
		n.set("b", noRoute)
		n.never(FastInterval+time.Second, "a", isDead)
		if got := n.count("a", func() { n.after(2*time.Minute, "a", Dead) }); got > int(2*time.Minute/probeTimeout)+1 {
			t.Errorf("%d probes in two minutes", got)
		}
		if got := n.count("b", func() { n.after(time.Hour, "b", Dead) }); got > int(time.Hour/SlowInterval)+1 {
			t.Errorf("%d probes of a dead peer in an hour", got)
		}
	})
}

// TestUnknownIsNotDead: neither a firewall that drops all probes nor a fault of this host kills a
// peer. Packets from a firewalled peer keep its tunnel from being dialled again.
func TestUnknownIsNotDead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, map[ipam.NodeID]fault{"old": silent}, target("old", TunnelInterval), target("b", FastInterval))
		n.set("b", ownFault)
		for range 10 {
			n.never(11*time.Second, "old", func(p Peer) bool { return isDead(p) || p.Stalled })
			n.Apply(Update{Heard: []ipam.NodeID{"old"}, HeardWithin: time.Second})
		}
		n.after(0, "old", Alive)
		if p := n.after(time.Minute, "old", Unknown); !p.Stalled || p.Missing || p.Unanswered < deadAfter {
			t.Errorf("%+v", p)
		}
		n.after(0, "b", Alive)
	})
}

// TestTrafficIsAnAnswer: received packets replace probes, and outweigh lost ones.
func TestTrafficIsAnAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, nil, target("a", FastInterval))
		n.set("a", silent)
		// On synctest's clock a report would otherwise coincide with a probe's start or timeout, in either order.
		time.Sleep(250 * time.Millisecond)
		probes := n.count("a", func() {
			for range 300 {
				n.Apply(Update{Heard: []ipam.NodeID{"a"}, HeardWithin: time.Second})
				n.never(time.Second, "a", isDead)
			}
		})
		if probes < 4 || probes > 20 {
			t.Errorf("%d probes in five minutes", probes)
		}
		n.after(promise-time.Second, "a", Dead)
	})
}

// TestStalledTunnel: a node behind a NAT notices in time that its peer has lost the session.
func TestStalledTunnel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, nil, target("server", TunnelInterval))
		n.never(time.Minute, "server", func(p Peer) bool { return p.Stalled })
		n.set("server", silent)
		time.Sleep(TunnelInterval + 2*time.Second)
		if p := n.Snapshot().Of("server"); !p.Stalled {
			t.Errorf("%+v", p)
		}
	})
}

// TestDeadRelay: the peers behind a dead relay are not down, also while they reconnect to it. One
// that died before the relay stays down.
func TestDeadRelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, nil, target("relay", SlowInterval), relayed("live", "relay"), relayed("dead", "relay"))
		n.SetReplicated(map[ipam.NodeID]bool{"live": true, "dead": true})
		n.set("dead", silent)
		time.Sleep(promise)
		n.set("relay", silent)
		n.never(5*time.Minute, "live", Peer.Down)
		if s := n.Snapshot(); !s.Of("relay").Down() || !s.Of("dead").Down() || !s.Of("live").RelayDown {
			t.Errorf("%+v", s)
		}
		if got := fmt.Sprint(n.Save().Dead); got != "[dead relay]" {
			t.Errorf("saved as dead: %s", got)
		}
		n.set("live", silent)
		n.set("relay", healthy)
		n.Apply(Update{Heard: []ipam.NodeID{"relay"}})
		n.never(12*time.Second, "live", Peer.Down)
		if p := n.after(promise, "live", Dead); !p.Down() {
			t.Errorf("silent behind a live relay: %+v", p)
		}
	})
}

// TestRestart: the next process goes on without an agent. A partial state removes nobody.
func TestRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		before := start(t, Saved{}, nil, target("dead", FastInterval), target("gone", FastInterval), target("live", FastInterval))
		before.set("dead", silent)
		time.Sleep(promise)
		saved := before.Save()
		saved.Dead = append(saved.Dead, "legacy") // without a target

		n := start(t, saved, map[ipam.NodeID]fault{"dead": silent, "gone": silent})
		n.after(0, "dead", Dead)
		n.after(0, "legacy", Dead)
		if p := n.after(promise, "gone", Unknown); !p.Missing {
			t.Errorf("%+v", p)
		}
		n.Apply(Update{Partial: true, Targets: []Target{{ID: "live"}, target("legacy", FastInterval)}})
		n.after(2*time.Second, "legacy", Alive)
		n.after(0, "live", Alive)
		n.after(0, "dead", Dead)
		n.Apply(Update{Targets: []Target{}})
		if s := n.Snapshot(); len(s) > 0 {
			t.Errorf("removed peers: %+v", s)
		}
	})
}

// TestNewAddress: answers at the old address prove nothing about the new one.
func TestNewAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := start(t, Saved{}, nil, target("a", FastInterval))
		moved := target("a", FastInterval)
		moved.Addr = netip.MustParseAddrPort("192.0.2.2:9640")
		n.set("a", silent)
		n.Apply(Update{Targets: []Target{moved}})
		n.never(time.Minute, "a", isDead)
		n.after(0, "a", Unknown)
	})
}

// TestLargeCluster: a peer is probed only while it matters.
func TestLargeCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var targets []Target
		for i := range MaxMesh {
			targets = append(targets, target(ipam.NodeID(fmt.Sprint(i)), 0))
		}
		n := start(t, Saved{}, nil, targets...)
		n.SetReplicated(map[ipam.NodeID]bool{"1": true})
		n.Use([]ipam.NodeID{"2"})
		if got := n.count("1", func() { n.after(time.Minute, "2", Alive) }); got > 3 || len(n.Snapshot()) != 2 {
			t.Errorf("%d probes of a replica that nobody asks for; %+v", got, n.Snapshot())
		}
		n.after(slowUse, "2", Unknown)
	})
}

func TestConnect(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	to := Target{Addr: l.Addr().(*net.TCPAddr).AddrPort()}
	if got := connect(t.Context(), to); got != answered {
		t.Errorf("accepted: %d", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if got := connect(t.Context(), to); got != answered {
		t.Errorf("refused: %d", got)
	}
	to.Source = netip.MustParseAddr("2001:db8::1")
	if got := connect(t.Context(), to); got != inconclusive {
		t.Errorf("from an address that this host lacks: %d", got)
	}
}
