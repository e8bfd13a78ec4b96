package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/routes"
)

const (
	// monitorInterval is how often the agent sends updates to the peer monitor and fetches its results.
	monitorInterval = time.Second
	// monitorFallback is how long the DNS server may be unreachable before the agent probes the peers itself.
	monitorFallback = 5 * time.Second
)

// peers returns the peer monitor's latest snapshot. It never blocks.
func (n *Node) peers() monitor.Snapshot {
	if s := n.monitored.Load(); s != nil {
		return *s
	}
	return nil
}

// monitorLink connects the agent to the peer monitor. The monitor normally runs in the DNS server. While that process
// is unavailable, the agent uses its own monitor.
type monitorLink struct {
	dns  *control.Client // nil if DNS is disabled
	own  *monitor.Monitor
	wake chan struct{} // signals that the targets have changed

	mu   sync.Mutex      // guards want
	want *monitor.Update // the peers to probe; the value is immutable

	// Only runMonitor accesses the following fields.
	told, toldOwn *monitor.Update // the targets last sent to the DNS server's monitor and to the agent's monitor
	process       uint64          // identifies the DNS server process that received the targets
	replied       time.Time       // when the DNS server last replied
}

func (n *Node) newMonitorLink() *monitorLink {
	l := &monitorLink{own: monitor.New(monitor.Config{Logger: n.log}, monitor.Saved{}), wake: make(chan struct{}, 1)}
	if n.opts.Config.DNS.Enabled {
		l.dns, l.replied = n.dnsClient(), time.Now()
	}
	return l
}

func (l *monitorLink) setTargets(u *monitor.Update) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.want != nil && l.want.Partial == u.Partial && slices.Equal(l.want.Targets, u.Targets) {
		return
	}
	l.want = u
	chans.Notify(l.wake)
}

func (l *monitorLink) targets() *monitor.Update {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.want
}

// runMonitor refreshes the snapshot behind Node.peers and restarts the handshake of stalled tunnels, until ctx ends.
func (n *Node) runMonitor(ctx context.Context, p *parts) error {
	l := p.monitor
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { l.own.Run(ctx) })
	if l.dns != nil {
		defer l.dns.Close()
	}
	var traffic reach.Traffic
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chans.NextTick(monitorInterval):
		case <-l.wake:
		}
		want := l.targets()
		if want == nil || len(want.Targets) == 0 && l.told == want {
			continue
		}
		snapshot, ok := l.exchange(ctx, want, traffic.Heard(want.Targets, p.Ways.Look))
		if !ok {
			continue
		}
		last := n.peers()
		for _, t := range want.Targets {
			switch peer, probed := snapshot[t.ID]; {
			case !probed:
				snapshot[t.ID] = monitor.Peer{Name: t.Name, Path: t.Path, Addr: t.Addr, Source: t.Source, State: monitor.Unknown, Silence: -1}
			case peer.Stalled && peer.Path == string(routes.Tunnel) && peer.Unanswered != last.Of(t.ID).Unanswered:
				p.Ways.Rehandshake(t.Name)
			}
		}
		n.monitored.Store(&snapshot)
		if !maps.EqualFunc(last, snapshot, func(a, b monitor.Peer) bool { return a.State == b.State }) {
			p.hostsChanged()
		}
		if !maps.EqualFunc(last, snapshot, func(a, b monitor.Peer) bool { return isUnreachable(a) == isUnreachable(b) }) {
			p.catalog.Changed()
			p.services.Changed()
		}
	}
}

// exchange sends an update to the peer monitor, and returns the monitor's non-nil snapshot. The update lists the peers
// to probe and the peers that have sent traffic.
//
// If the monitor in the DNS server is unreachable, exchange returns nil and false. Once the outage has lasted for
// monitorFallback, exchange uses the agent's own monitor instead.
func (l *monitorLink) exchange(ctx context.Context, want *monitor.Update, heard monitor.Update) (_ monitor.Snapshot, ok bool) {
	update := func(told *monitor.Update) monitor.Update {
		u := heard
		if told != want {
			u.Targets, u.Partial = want.Targets, want.Partial
		}
		return u
	}
	if l.dns != nil {
		ctx, cancel := context.WithTimeout(ctx, dnsStatusTimeout)
		defer cancel()
		reply, err := l.dns.Peers(ctx, update(l.told))
		if err == nil && reply.Peers != nil {
			if l.told == want && l.process != reply.Process {
				l.told = nil
			} else {
				l.told = want
			}
			l.process, l.replied = reply.Process, time.Now()
			if l.toldOwn != nil {
				l.own.Apply(monitor.Update{Targets: []monitor.Target{}})
				l.toldOwn = nil
			}
			return reply.Peers, true
		}
		if time.Since(l.replied) < monitorFallback {
			return nil, false
		}
	}
	u := update(l.toldOwn)
	l.toldOwn = want
	l.own.Apply(u)
	return l.own.Snapshot(), true
}
