package netsetup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/linux/nlx"
)

const (
	// debounce gathers a burst of notifications into one repair.
	debounce = 20 * time.Millisecond
	// pollEvery is the interval of the cheap check for what announces itself to
	// nobody, such as sysctls. It also compares the rules, if their generation has changed.
	pollEvery = time.Second
	// tableCheckInterval is how often the watcher checks that the ruleset's tables exist. After `nft flush ruleset`, the
	// networks are open until the next check.
	tableCheckInterval = 100 * time.Millisecond
	// straysEvery is the least time between two readings of the table of connections,
	// which is large on a busy host, where others may change rules all the time.
	straysEvery = time.Minute
	// After an interrupted dump, the retry waits interruptedPause times as long as the failed step took. With thousands of
	// links, a dump takes so long that each retry fails too while containers start, and it slows their attaches.
	interruptedPause = 10
)

// Run keeps what Ensure and Attach made as they made it, until ctx ends, and
// returns ctx's error. Link, address and route changes are put right as they are
// announced, sysctls and rules within a second or so, and the rest
// at the next audit (audit_linux.go). It first does what Ensure does and goes on trying if
// that fails. One call at a time.
func (n *Network) Run(ctx context.Context) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	sub, err := nlx.Subscribe(n.hostNS(),
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV4_NETCONF,
		unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV6_NETCONF,
		unix.RTNLGRP_TC, unix.RTNLGRP_NEIGH)
	if err != nil {
		return err
	}
	defer sub.Close()
	w := &watcher{n: n, wake: make(chan struct{}, 1), rulesChanged: make(chan struct{}, 1)}
	n.links.watching.Store(true)
	defer n.links.watching.Store(false)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return sub.Run(ctx, w.classify, func() { w.record(func(s *changes) { s.overrun = true }) })
	})
	g.Go(func() error {
		return n.filters.keeper.Watch(ctx, tableCheckInterval, func() { chans.Notify(w.rulesChanged) })
	})
	g.Go(func() error {
		n.links.keepFlushing(ctx)
		return nil
	})
	w.loop(ctx)
	return g.Wait()
}

// watcher is the state of Run. One goroutine records notifications as pending changes, another handles them.
type watcher struct {
	n           *Network
	interrupted bool // a dump was interrupted: the first poll after retryAt is an audit
	retryAt     time.Time
	seen        uint32 // others' changes of rules, at the last check
	tablesSeen  uint32 // the same, when checkTables last found the tables
	nodeVersion int64  // nodeLinks.version at the last repair of all endpoints
	strays      bool   // connections may have begun while masquerading was missing
	straysAt    time.Time

	wake, rulesChanged chan struct{} // capacity 1

	needsAudit  atomic.Bool // since the last full audit began, a change was announced or a step has failed
	quickAudits int         // since the last full one

	mu      sync.Mutex // guards pending
	pending changes
}

// changes are what notifications have reported. They may be outdated, so a repair reads the kernel first.
type changes struct {
	node      bool         // what nodeLinks.sync sets up
	uplinks   bool         // routes, rules, addresses, and which interfaces forward
	fast      bool         // the fast path's filters or uplinks
	docker    bool         // Docker's bridges, or our endpoints on them
	foreign   bool         // other programs' veths, or our endpoints in the same namespaces
	ipv6      bool         // what syncHost sets up
	endpoints map[int]bool // host ends that looked wrong
	gone      []int        // host ends that were deleted
	overrun   bool         // some notifications were lost: anything may have happened
}

func (w *watcher) record(fn func(*changes)) {
	w.needsAudit.Store(true)
	w.mu.Lock()
	if w.pending.endpoints == nil {
		w.pending.endpoints = make(map[int]bool)
	}
	fn(&w.pending)
	w.mu.Unlock()
	chans.Notify(w.wake)
}

// suspect schedules the repair of an endpoint, unless it is being detached.
func (w *watcher) suspect(ep endpoint) {
	if !ep.leaving {
		w.record(func(s *changes) { s.endpoints[ep.HostIndex] = true })
	}
}

// forget cancels the repair of an endpoint that is gone.
func (w *watcher) forget(index int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pending.endpoints, index)
}

func (w *watcher) take() changes {
	w.mu.Lock()
	defer w.mu.Unlock()
	taken := w.pending
	w.pending = changes{}
	return taken
}

func (w *watcher) loop(ctx context.Context) {
	poll := chans.NextTick(pollEvery)
	audit := chans.TickWithin(w.n.cfg.AuditEvery)
	w.try(ctx, w.audit)
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			select {
			case <-time.After(debounce):
			case <-ctx.Done():
			}
			w.tryOnceChecked(ctx, w.handleChanges)
		case <-w.n.ports.moved:
			w.tryOnceChecked(ctx, w.n.ports.forgetMoved)
		case <-w.rulesChanged:
			w.tryOnceChecked(ctx, w.checkTables)
		case <-poll:
			poll = chans.NextTick(pollEvery)
			if w.interrupted && time.Now().After(w.retryAt) {
				w.interrupted = false
				w.try(ctx, w.audit)
			} else {
				w.tryOnceChecked(ctx, w.poll)
			}
		case <-audit:
			audit = chans.TickWithin(w.n.cfg.AuditEvery)
			w.try(ctx, w.periodicAudit)
		}
	}
}

// tryOnceChecked skips a partial repair until an audit has checked the mode and has read what an earlier
// process left. Before that, the repair could overwrite the rules of the other mode's endpoints.
func (w *watcher) tryOnceChecked(ctx context.Context, step func(context.Context) error) {
	if w.n.modeChecked.Load() {
		w.try(ctx, step)
	}
}

// try logs a failure, and the next audit retries. An interrupted dump is normal when hundreds of
// containers start or end at once; a later poll retries that.
func (w *watcher) try(ctx context.Context, step func(context.Context) error) {
	began := time.Now()
	err := step(ctx)
	if err != nil {
		w.needsAudit.Store(true)
	}
	switch {
	case err == nil || ctx.Err() != nil:
	case errors.Is(err, netlink.ErrDumpInterrupted):
		w.interrupted, w.retryAt = true, time.Now().Add(interruptedPause*time.Since(began))
	case logs.IsTransient(err):
		w.n.log.Info("network repair postponed", "reason", brief(err))
	default:
		w.n.log.Warn("network repair failed, will retry", "err", brief(err))
	}
}

// brief is the text of an error; of a thousand joined ones it has a few and their number.
func brief(err error) string {
	const few = 3
	lines := strings.Split(err.Error(), "\n")
	if len(lines) > few+1 {
		lines = append(lines[:few], fmt.Sprintf("and %d more", len(lines)-few))
	}
	return strings.Join(lines, "\n")
}

// handleChanges repairs what the pending changes concern.
func (w *watcher) handleChanges(ctx context.Context) error {
	s := w.take()
	if s.overrun {
		w.n.log.Warn("netlink notifications lost, running a full resync")
		return w.audit(ctx)
	}
	errs := []error{w.n.filters.guard.revoke(s.gone...)}
	if s.ipv6 { // first, for the host may have had IPv6 disabled
		errs = append(errs, w.n.ipv6.sync(ctx))
	}
	if s.foreign {
		errs = append(errs, w.n.foreign.sync(ctx))
	}
	if s.node || s.uplinks {
		errs = append(errs, w.n.node.sync(ctx))
	}
	if s.uplinks {
		errs = append(errs, w.n.forwarding.sync(ctx), w.n.syncDocker(ctx), w.n.iptables.sync(ctx))
	} else if s.docker { // iptables needs a sync too: Docker 28 creates the table raw when its first container starts.
		errs = append(errs, w.n.syncDocker(ctx), w.n.iptables.sync(ctx))
	}
	if s.uplinks && w.n.ipv6.linksChanged() {
		errs = append(errs, w.n.ipv6.sync(ctx))
	}
	if w.outdated() {
		errs = append(errs, w.repairEndpoints(ctx))
	} else {
		suspects := slices.Sorted(maps.Keys(s.endpoints))
		errs = append(errs, w.retryAfterNode(ctx, func() error { return w.n.links.repairSome(ctx, suspects) }))
	}
	if s.fast && w.n.loaded.Load() {
		w.n.fast.sync()
	} else if s.uplinks || s.node || s.ipv6 {
		w.n.fast.syncUplinks()
	}
	return errors.Join(errs...)
}

// poll is the cheap check: no lists, no programs unless something has changed.
func (w *watcher) poll(ctx context.Context) error {
	errs := []error{w.n.ports.forgetMoved(ctx), w.n.forwarding.ports.forgetStale(), w.n.filters.forgetUntranslatedDNS()} // after a failure or a repair
	if !w.n.ipv6.inSync() {
		errs = append(errs, w.n.ipv6.sync(ctx))
	}
	if !w.n.sysctlsRight(w.n.node.bridge.sysctls()) || !w.n.forwarding.inSync() {
		errs = append(errs, w.n.node.sync(ctx), w.n.forwarding.sync(ctx))
	}
	now, err := w.n.filters.keeper.Others()
	errs = append(errs, err)
	if err == nil && now != w.seen {
		errs = append(errs, w.repairRules(ctx))
		if w.n.cfg.FastPath && w.n.loaded.Load() { // another program's NAT may concern it
			w.n.fast.sync()
		}
	} else if changed, err := w.n.iptables.legacyChanged(); changed || err != nil {
		errs = append(errs, err, w.n.iptables.sync(ctx))
	}
	if w.outdated() {
		errs = append(errs, w.repairEndpoints(ctx))
	}
	if w.strays && time.Since(w.straysAt) > straysEvery {
		err := w.n.filters.forgetStrays()
		w.strays, w.straysAt = err != nil, time.Now()
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// outdated reports whether the bridge or the gateway was recreated since the last repair of all endpoints.
func (w *watcher) outdated() bool { return w.n.node.version() != w.nodeVersion }

func (w *watcher) repairEndpoints(ctx context.Context) error {
	return w.retryAfterNode(ctx, func() error {
		version := w.n.node.version()
		if err := w.n.links.repairAll(ctx); err != nil {
			return err
		}
		w.nodeVersion = version
		return nil
	})
}

// retryAfterNode repeats a failed repair of endpoints after one of the node's own links and addresses. The endpoints' routes
// need the gateway's address, and the notification of its loss may not have been handled yet.
func (w *watcher) retryAfterNode(ctx context.Context, repair func() error) error {
	if err := repair(); err == nil || errors.Is(err, netlink.ErrDumpInterrupted) {
		return err
	}
	return errors.Join(w.n.node.sync(ctx), repair())
}

// repairRules restores the rules, and remembers their generation. Our own iptables commands advance
// that, too, so one more comparison follows and finds nothing.
func (w *watcher) repairRules(ctx context.Context) error {
	now, err := w.n.filters.keeper.Others()
	if err != nil {
		return err
	}
	if err := errors.Join(w.n.filters.keeper.Restore(), w.n.iptables.sync(ctx)); err != nil {
		return err
	}
	w.strays = w.strays || now != w.seen
	w.seen = now
	return nil
}

// audit compares everything.
func (w *watcher) audit(ctx context.Context) error {
	w.quickAudits = 0
	if w.needsAudit.Swap(false) {
		w.n.proc.close() // some may be of interfaces that are gone
	}
	w.take() // the audit covers all of it
	err := w.n.checkMode(ctx)
	if err != nil {
		return err
	}
	err = errors.Join(w.n.node.sync(ctx), w.n.forwarding.sync(ctx), w.n.syncDocker(ctx), w.repairRules(ctx), w.n.load(ctx), w.repairEndpoints(ctx), w.n.filters.syncGuard(ctx))
	if err == nil {
		w.n.ensured.Store(true)
	}
	err = errors.Join(err, w.n.ipv6.sync(ctx), w.n.foreign.sync(ctx))
	if w.n.loaded.Load() {
		w.n.fast.sync()
	}
	return err
}

// checkTables restores all rules at once if one of the ruleset's tables is gone and its loss may open a network.
func (w *watcher) checkTables(ctx context.Context) error {
	forwards := !w.n.PortForwards().Spec.Empty()
	if !forwards && !w.n.filters.hasUrgentTables() {
		return nil
	}
	now, err := w.n.filters.keeper.Others()
	if err != nil || now == w.tablesSeen {
		return err
	}
	gone, err := w.n.filters.rules.Gone()
	if err != nil {
		return err
	}
	if w.tablesSeen = now; gone {
		return w.repairRules(ctx)
	}
	return nil
}
