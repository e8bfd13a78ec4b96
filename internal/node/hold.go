package node

import (
	"context"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/internal/observe/metrics"
)

// holding is the hold as the agent uses it.
type holding struct{ *hold.Holder }

func (h holding) Arm(k events.Key, deadline time.Duration) { h.Holder.Arm(hold.Key(k), deadline) }

func (h holding) Disarm(k events.Key) { h.Holder.Disarm(hold.Key(k)) }

func (h holding) Second(k events.Key, pid int, created time.Time) {
	h.Holder.Second(hold.Key(k), pid, created)
}

func (h holding) Release(k events.Key, pid int) bool { return h.Holder.Release(hold.Key(k), pid).Held }

// newHold returns the hold, nil where it is switched off. seized is told of each
// process that is held.
func (n *Node) newHold(seized func(events.Key, int, time.Time)) *hold.Holder {
	c := n.opts.Config
	if !c.Hold.Enabled {
		return nil
	}
	runtime.GOMAXPROCS(runtime.NumCPU() + hold.Processors)
	ended := metrics.Hold(n.reg)
	return hold.New(hold.Config{
		Roots: []string{c.Containerd.StateDir}, Deadline: c.Hold.Deadline.Duration, Logger: n.log,
		OnHeld: func(k hold.Key, pid int, at time.Time) { seized(events.Key(k), pid, at) },
		OnEnd:  func(_ hold.Key, e hold.End) { ended(e) },
	})
}

// taskDir is where containerd's shims have their bundles, below its state directory.
const taskDir = "/io.containerd.runtime.v2.task/"

// containerdSink is the agent, and the hold, which learns by the way where containerd is.
type containerdSink struct {
	*agent.Agent
	hold    *hold.Holder
	changed func() // tells discovery
}

// Hint implements events.Sink: the bundle that an event names tells where
// containerd's state is.
func (s containerdSink) Hint(h events.Hint) {
	if root, _, ok := strings.Cut(h.Bundle, taskDir); ok && s.hold != nil {
		s.hold.Learn(root)
	}
	s.Agent.Hint(h)
	s.changed()
}

// runHold starts the hold, if there is one.
func runHold(ctx context.Context, g *errgroup.Group, h *hold.Holder) {
	if h != nil {
		g.Go(func() error { return h.Run(ctx) })
	}
}

// holdOf is h as the agent takes it: a nil interface for none.
func holdOf(h *hold.Holder) agent.Hold {
	if h == nil {
		return nil
	}
	return holding{h}
}
