package reach

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// Some links drop packets that are too large and tell nobody: small requests pass, and downloads
// hang. So each node probes the MTU of its tunnel and relay paths, in the direction in which it
// sends and up to the peer's subnet address, and puts the result into its routes.

const (
	mtuTick     = time.Second
	mtuParallel = 8
	// A search that finds a new size is confirmed after mtuMinInterval, any other repeated after
	// mtuMaxInterval. After one without a result the interval grows from mtuTick to mtuMaxRetry.
	mtuMinInterval, mtuMaxInterval = 15 * time.Second, 30 * time.Minute
	mtuMaxRetry                    = 2 * time.Minute
	// A path that has sent busyBytes within busyWindow is searched again. That is more than an idle
	// node sends, and less than the first flight of one download.
	busyBytes, busyWindow = 10_000, 20 * time.Second
	// ipv6Overhead is what an outer IPv6 header has more than one of IPv4.
	ipv6Overhead = 20
)

// mtuPath is what the MTU to a peer depends on. A change is a reason to search again.
type mtuPath struct {
	target    netip.Addr     // the peer's subnet address
	via       string         // the tunnel's other end: the peer or the relay
	endpoint  netip.AddrPort // of via
	own, peer string         // the nodes' addresses
	peerLink  netip.Addr
	device    int // index of the tunnel, if the IPv4 route to target does not lead into it
}

// mtuTarget is a path that works, and its traffic.
type mtuTarget struct {
	mtuPath
	sent int64 // bytes to via, divided by the number of paths through it
}

// mtuSchedule says when one path is searched next.
type mtuSchedule struct {
	path       mtuPath
	running    bool
	next       time.Time
	failures   int // searches in a row without a result
	windowEnd  time.Time
	windowSent int64 // mtuTarget.sent at the window's start
}

// due reports whether a search is to start.
func (s *mtuSchedule) due(t mtuTarget, now time.Time) bool {
	if s.running {
		return false
	}
	if s.path != t.mtuPath {
		*s = mtuSchedule{path: t.mtuPath}
	}
	if !now.Before(s.windowEnd) {
		// The counter falls when the peer's session is dropped or more paths share it. The window's
		// traffic is then unknown.
		if sent := t.sent - s.windowSent; sent < 0 || sent >= busyBytes {
			s.next = now
		}
		s.windowEnd, s.windowSent = now.Add(busyWindow), t.sent
	}
	return !now.Before(s.next)
}

// finish notes the end of a search.
func (s *mtuSchedule) finish(found, changed bool, now time.Time) {
	s.running = false
	if !found {
		s.next = now.Add(backoff.Delay(s.failures, mtuTick, mtuMaxRetry))
		s.failures++
		return
	}
	s.next, s.failures = now.Add(mtuMaxInterval), 0
	if changed {
		s.next = now.Add(mtuMinInterval)
	}
}

// measure keeps the MTU of each path until ctx ends, and calls moved when a route has to change.
func (w *Ways) measure(ctx context.Context, moved func()) error {
	type result struct {
		schedule       *mtuSchedule
		found, changed bool
	}
	var searches sync.WaitGroup
	defer searches.Wait()
	results, running := make(chan result, mtuParallel), 0
	schedules := map[string]*mtuSchedule{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-results:
			r.schedule.finish(r.found, r.changed, time.Now())
			running--
		case <-chans.NextTick(mtuTick):
		}
		targets := w.mtuTargets()
		for node, s := range schedules {
			if _, works := targets[node]; !works && !s.running {
				delete(schedules, node) // when it works again, it may take another line
			}
		}
		for node, t := range targets {
			s := cmp.Or(schedules[node], &mtuSchedule{})
			if schedules[node] = s; running == mtuParallel || !s.due(t, time.Now()) {
				continue
			}
			s.running, running = true, running+1
			searches.Go(func() {
				found, changed := w.updateMTU(ctx, node, t.mtuPath)
				if changed {
					moved()
				}
				results <- result{s, found, changed}
			})
		}
	}
}

// updateMTU searches one path and stores the result with the applied paths, so that it outlives
// the process. Without a result the size in use stays.
func (w *Ways) updateMTU(ctx context.Context, node string, path mtuPath) (found, changed bool) {
	limit := w.device.MTU()
	if path.endpoint.Addr().Is6() {
		limit -= ipv6Overhead
	}
	w.mu.Lock()
	current := w.applied.Peers[node].MTU
	w.mu.Unlock()
	mtu, err := probeMTU(ctx, w.cfg.Source, path, limit, current)
	if mtu == 0 {
		w.log.Debug("the path MTU is not known", "node", node, "err", err)
		return false, false
	}
	if mtu == cmp.Or(current, w.device.MTU()) {
		return true, false
	}
	w.log.Info("the path MTU has changed", "node", node, "mtu", mtu)
	w.mu.Lock()
	defer w.mu.Unlock()
	if p, known := w.applied.Peers[node]; known {
		p.MTU = mtu
		w.applied.Peers[node] = p
		w.unsaved = w.unsaved || !w.applied.damaged
		chans.Notify(w.saveWake)
	}
	return true, true
}

// probeMTU searches with TCP, and without a result with ICMP: the firewall of a node of an earlier
// release may pass only that.
func probeMTU(ctx context.Context, source netip.Addr, path mtuPath, limit, current int) (mtu int, err error) {
	for _, port := range []uint16{monitor.ProbePort, 0} {
		var probes *ping.Sizer
		if probes, err = ping.OpenSizer(source, netip.AddrPortFrom(path.target, port)); err != nil {
			break
		}
		if path.device != 0 {
			err = probes.SendBy(path.device)
		}
		if err == nil {
			mtu, err = searchMTU(ctx, probes, limit, current)
		}
		if err = errors.Join(err, probes.Close()); mtu != 0 || err != nil {
			break
		}
	}
	return mtu, err
}

// mtuTargets returns the tunnel and relay paths that are not known to be down, by the peer's name.
func (w *Ways) mtuTargets() (targets map[string]mtuTarget) {
	contacts, peers := w.device.Contacts(), w.monitored()
	w.mu.Lock()
	defer w.mu.Unlock()
	paths, plainIPv4 := w.applied.Peers, map[string]bool(nil)
	w.cluster.View(func(s *ipam.State) {
		policy := routes.PolicyOf(s)
		if policy.IPv6 = w.ipv6().Prefix; policy.IPv6.IsValid() {
			paths, plainIPv4 = probedPaths(paths, policy.Peers(s, w.cfg.Self))
		}
		targets = mtuTargetsOf(s, w.cfg.Self, paths, contacts, peers, time.Now())
	})
	for name, t := range targets {
		if plainIPv4[name] {
			t.device = w.device.Index()
			targets[name] = t
		}
	}
	return targets
}

// mtuTargetsOf is the pure part of mtuTargets.
func mtuTargetsOf(s *ipam.State, self ipam.NodeID, paths map[string]peerPath, contacts []tunnel.Contact, peers monitor.Snapshot, now time.Time) map[string]mtuTarget {
	own, _ := s.Node(self)
	relay, _ := s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
	targets, sharers := map[string]mtuTarget{}, map[string]int64{}
	for name, p := range paths {
		if p.Path != routes.Tunnel && p.Path != routes.Relay {
			continue
		}
		m, _ := s.NodeByName(name)
		path := mtuPath{target: SubnetAddress(s, m.ID), via: name, own: own.Address, peer: m.Address, peerLink: s.LinkOf(m)}
		if p.Path == routes.Relay {
			path.via = relay.Name
		}
		if sharers[path.via]++; path.target.IsValid() && peers.Of(m.ID).State != monitor.Dead {
			targets[name] = mtuTarget{mtuPath: path}
		}
	}
	alive := map[string]tunnel.Contact{}
	for _, c := range contacts {
		if sharers[c.Node] > 0 && c.Alive(now) {
			alive[c.Node] = c
		}
	}
	for name, t := range targets {
		c, ok := alive[t.via]
		t.endpoint, t.sent = c.Endpoint, c.Sent/sharers[t.via]
		if targets[name] = t; !ok {
			delete(targets, name)
		}
	}
	return targets
}

// monitored returns the peer monitor's snapshot.
func (w *Ways) monitored() monitor.Snapshot {
	if w.cfg.Monitored == nil {
		return nil
	}
	return w.cfg.Monitored()
}
