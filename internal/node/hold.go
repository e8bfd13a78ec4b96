package node

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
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

// startingDeadline is the least deadline of a hold while the node starts or restarts. The agent may then need some
// seconds to ask for a leader and to connect to containerd.
const startingDeadline = 15 * time.Second

// Hold keeps one hold.Holder running from one Node to the next. A node restarts when DHCP gives the host its address,
// which at boot is just when containers start. Those containers stay held until the next Node has attached them.
//
// The zero Hold is ready for use. Close it after the last Node has ended.
type Hold struct {
	user atomic.Pointer[holdUser] // nil between two Nodes

	mu      sync.Mutex   // guards the fields below
	holder  *hold.Holder // nil until a Node needs it
	stop    func()       // ends holder, and waits for that
	abandon *time.Timer  // ends holder if no Node takes it over, as after `cluster leave`
}

// holdUser has the callbacks of the Node that uses the Hold now.
type holdUser struct {
	held  func(events.Key, int, time.Time)
	ended func(hold.End)
}

// open returns the running holder, and starts one if there is none. The result is nil if the hold is switched off.
func (h *Hold) open(c config.Config, log *slog.Logger) *hold.Holder {
	if !c.Hold.Enabled {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.abandon != nil {
		h.abandon.Stop()
		h.abandon = nil
	}
	if h.holder != nil {
		return h.holder
	}
	runtime.GOMAXPROCS(runtime.NumCPU() + hold.Processors)
	holder := hold.New(hold.Config{
		Roots: []string{c.Containerd.StateDir}, Deadline: c.Hold.Deadline.Duration, Logger: log, OnHeld: h.onHeld, OnEnd: h.onEnd,
	})
	holder.SetMinDeadline(startingDeadline)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := holder.Run(ctx); err != nil {
			log.Error("containers may start before their network is up", "err", err)
		}
	})
	h.holder, h.stop = holder, func() { cancel(); running.Wait() }
	return holder
}

// onHeld tells the present Node. The next Node needs no notice, because it lists containerd's tasks.
func (h *Hold) onHeld(k hold.Key, pid int, at time.Time) {
	if user := h.user.Load(); user != nil {
		user.held(events.Key(k), pid, at)
	}
}

func (h *Hold) onEnd(_ hold.Key, e hold.End) {
	if user := h.user.Load(); user != nil {
		user.ended(e)
	}
}

// handOver ends a Node's use of the Hold. Programs stay held for the next Node.
func (h *Hold) handOver() {
	h.user.Store(nil)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holder == nil || h.abandon != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(startingDeadline, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.abandon == timer {
			h.closeLocked()
		}
	})
	h.abandon = timer
}

// Close lets all held programs run. It is idempotent.
func (h *Hold) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closeLocked()
}

func (h *Hold) closeLocked() {
	if h.abandon != nil {
		h.abandon.Stop()
	}
	if h.holder != nil {
		h.stop()
	}
	h.holder, h.stop, h.abandon = nil, nil, nil
}

// runHold tells the agent of each held process. Once the agent has inspected all containers, the configured deadline applies
// until ctx ends.
func (n *Node) runHold(ctx context.Context, g *errgroup.Group, p *parts) {
	if p.Hold == nil {
		return
	}
	n.opts.Hold.user.Store(&holdUser{held: p.Agent.Held, ended: metrics.Hold(n.reg)})
	g.Go(func() error {
		if chans.Wait(ctx, p.Agent.Settled()) {
			p.Hold.SetMinDeadline(0)
		}
		<-ctx.Done()
		p.Hold.SetMinDeadline(startingDeadline) // The other parts may take seconds to end.
		return nil
	})
}

// taskDir is where containerd's shims have their bundles, below its state directory.
const taskDir = "/io.containerd.runtime.v2.task/"

// containerdSink is the agent, and the hold, which learns by the way where containerd is.
type containerdSink struct {
	*agent.Agent
	hold   *hold.Holder
	onHint func(events.Key)
}

// Hint implements events.Sink: the bundle that an event names tells where
// containerd's state is.
func (s containerdSink) Hint(h events.Hint) {
	if root, _, ok := strings.Cut(h.Bundle, taskDir); ok && s.hold != nil {
		s.hold.Learn(root)
	}
	s.Agent.Hint(h)
	s.onHint(h.Key)
}

// holdOf is h as the agent takes it: a nil interface for none.
func holdOf(h *hold.Holder) agent.Hold {
	if h == nil {
		return nil
	}
	return holding{h}
}
