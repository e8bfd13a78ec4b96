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

// Some links silently drop oversized packets. The symptom is that small requests work but downloads hang. Each node
// therefore measures the outbound MTU to every peer that it reaches by tunnel or relay, and sets that MTU on its
// routes. The probes are addressed to the peer's container subnet, so that they cover the whole path.

const (
	mtuTick     = time.Second
	mtuParallel = 8
	// An MTU search is repeated after mtuMinInterval if the MTU has changed, and after mtuMaxInterval if it has not. A failed
	// search is retried with a backoff from mtuTick to mtuMaxRetry.
	mtuMinInterval, mtuMaxInterval = 15 * time.Second, 30 * time.Minute
	mtuMaxRetry                    = 2 * time.Minute
	// A path's MTU is rechecked when the path carries busyBytes within busyWindow. The threshold is above an idle node's
	// traffic, but below the initial TCP window of a single download.
	busyBytes, busyWindow = 10_000, 20 * time.Second
	// ipv6Overhead is the difference in size between an IPv6 header and an IPv4 header.
	ipv6Overhead = 20
)

// mtuPath identifies the network path to a peer. If any field changes, the MTU is measured again.
type mtuPath struct {
	target    netip.Addr     // the peer's subnet address
	via       string         // the tunnel's other end: the peer or the relay
	endpoint  netip.AddrPort // the UDP address of the tunnel's other end
	own, peer string         // the nodes' addresses
	peerLink  netip.Addr
	device    int // the tunnel's interface index; set only if IPv4 traffic to target bypasses the tunnel
}

// mtuTarget is a working path whose MTU can be measured.
type mtuTarget struct {
	mtuPath
	sent int64 // bytes sent through the tunnel, divided by the number of paths that share it
}

// mtuSchedule tracks when a path's MTU must be measured next.
type mtuSchedule struct {
	path       mtuPath
	running    bool
	next       time.Time
	failures   int // searches in a row without a result
	windowEnd  time.Time
	windowSent int64 // mtuTarget.sent at the window's start
}

// due reports whether an MTU search should start now.
func (s *mtuSchedule) due(t mtuTarget, now time.Time) bool {
	if s.running {
		return false
	}
	if s.path != t.mtuPath {
		*s = mtuSchedule{path: t.mtuPath}
	}
	if !now.Before(s.windowEnd) {
		// The byte counter can decrease if the session is reset or more paths start sharing the tunnel. The traffic is then
		// unknown, so assume that the path was busy.
		if sent := t.sent - s.windowSent; sent < 0 || sent >= busyBytes {
			s.next = now
		}
		s.windowEnd, s.windowSent = now.Add(busyWindow), t.sent
	}
	return !now.Before(s.next)
}

// finish records the result of an MTU search and schedules the next search.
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

// measure periodically measures the MTU of each path until ctx ends, and calls moved when a route has to change.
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
				delete(schedules, node) // Measure again when the path recovers, because its uplink may have changed.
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

// updateMTU measures the MTU of the path to a node. A changed MTU is saved in PathsFile, so that it survives a restart.
// If the measurement fails, the current MTU is kept.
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

// probeMTU measures a path's MTU with TCP probes. It falls back to ICMP, because the firewall of a node with an earlier
// release may block the TCP probes.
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

// mtuTargetsOf selects the paths whose MTU can be measured. It has no side effects.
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
