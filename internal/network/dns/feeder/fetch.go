package feeder

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// In each fetchInterval, the feeder fetches the reports of at most maxFetches peers, in round-robin order.
	fetchInterval = time.Second
	maxFetches    = 16
	fetchTimeout  = 3 * time.Second
	// overrideTimeout is how long a peer may be unreachable before the feeder drops the peer's stale overrides; see
	// overlay.dropStale. The timeout runs only while the cluster has a leader. It is long enough for a node to
	// replicate its journal after an outage.
	overrideTimeout = 10 * time.Second
	// leaderlessTimeout is how long the feeder remembers that a peer reported having no leader.
	leaderlessTimeout = 3 * fetchInterval
)

// ErrStarting is returned while the agent has not read its saved names.
var ErrStarting = errors.New("the node is starting")

// fetchState is the progress of fetching from one peer. Feeder.zoneMu guards it.
type fetchState struct {
	running    bool
	answered   bool // the last fetch succeeded
	started    time.Time
	addr       int       // counts failures, to try the peer's addresses in turn
	failing    time.Time // when fetches began to fail while there was a leader; otherwise zero
	leaderless time.Time // when the peer last said that it has no leader
}

// ServeReport returns this node's encoded Report for a peer. If the peer has no leader, it cannot replicate its own names,
// so this node starts fetching the peer's report too.
func (f *Feeder) ServeReport(caller ipam.NodeID, leaderless bool) ([]byte, error) {
	f.zoneMu.Lock()
	loaded := f.loaded
	if _, known := f.overlay.peers[caller]; known && leaderless {
		f.fetchOf(caller).leaderless = time.Now()
	}
	f.zoneMu.Unlock()
	if !loaded {
		return nil, ErrStarting
	}
	return f.cfg.Own.Report().Encode()
}

// Unfetched returns the sorted names of the peers whose reports could not be fetched. The DNS names of their containers may
// be out of date. The result is nil while there is a leader.
func (f *Feeder) Unfetched() (nodes []string) {
	if f.cfg.Current() {
		return nil
	}
	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	var all []zone.Machine
	f.view(func(b base) { _, all = b.topology(f.cfg.Node) })
	for _, m := range all {
		if _, peer := f.overlay.peers[m.ID]; peer && (f.fetches[m.ID] == nil || !f.fetches[m.ID].answered) {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// fetchOf returns the state of a peer's fetches. The caller holds zoneMu.
func (f *Feeder) fetchOf(id ipam.NodeID) *fetchState {
	if f.fetches[id] == nil {
		f.fetches[id] = &fetchState{}
	}
	return f.fetches[id]
}

// runFetches fetches reports from peers until ctx ends. While there is no leader, it polls all peers. Otherwise it polls
// only the peers whose endpoints have not been replicated yet.
func (f *Feeder) runFetches(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for wasCurrent := true; ; {
		if !chans.Wait(ctx, chans.NextTick(fetchInterval)) {
			return
		}
		current := f.cfg.Current()
		leaderless := !current && !wasCurrent // Wait two ticks, so that a brief election causes no fetches.
		wasCurrent = current
		for p, at := range f.duePeers(leaderless) {
			tasks.Go(func() { f.fetch(ctx, p, at, leaderless) })
		}
	}
}

// duePeers returns the addresses of the peers that are due to be polled. It marks a fetch as running for each of them.
func (f *Feeder) duePeers(leaderless bool) map[ipam.NodeID]netip.AddrPort {
	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	wanted := map[ipam.NodeID]bool{}
	if leaderless {
		for id := range f.overlay.peers {
			wanted[id] = true
		}
	}
	for _, over := range f.overlay.overrides {
		wanted[over.node] = true
	}
	for id, s := range f.fetches {
		if time.Since(s.leaderless) < leaderlessTimeout {
			wanted[id] = true
		} else if !wanted[id] && !s.running {
			delete(f.fetches, id)
		}
	}
	var ids []ipam.NodeID
	for id := range wanted {
		if len(f.overlay.peers[id].Addrs) > 0 && !f.fetchOf(id).running {
			ids = append(ids, id)
		}
	}
	// Use a stable sort, so that peers that have never been polled stay in random order.
	slices.SortStableFunc(ids, func(a, b ipam.NodeID) int { return f.fetches[a].started.Compare(f.fetches[b].started) })
	due := map[ipam.NodeID]netip.AddrPort{}
	for _, id := range ids[:min(len(ids), maxFetches)] {
		s, addrs := f.fetches[id], f.overlay.peers[id].Addrs
		s.running, s.started = true, time.Now()
		due[id] = addrs[s.addr%len(addrs)]
	}
	return due
}

// fetch asks one peer and applies its report.
func (f *Feeder) fetch(ctx context.Context, id ipam.NodeID, at netip.AddrPort, leaderless bool) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	data, err := f.cfg.Fetch(ctx, id, at, leaderless)
	current := f.cfg.Current()

	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	s, p := f.fetchOf(id), f.overlay.peers[id]
	s.running = false
	var r Report
	if err == nil {
		r, err = decodeReport(data, p)
	}
	s.answered = err == nil
	if s.answered || !current {
		s.failing = time.Time{}
	} else {
		s.failing = cmp.Or(s.failing, time.Now())
	}
	if err != nil {
		s.addr++
		f.cfg.Logger.Debug("a peer's names were not fetched", "node", id.Short(), "address", at, "err", err)
	}
	var changed []netip.Addr
	f.view(func(b base) {
		switch {
		case err == nil:
			changed = f.overlay.setReport(b, p, r, !current || time.Since(s.leaderless) < leaderlessTimeout)
		case current && time.Since(s.failing) >= overrideTimeout:
			changed = f.overlay.dropStale(b, id)
		}
	})
	f.note(func(c *changes) { c.lease(changed...) })
}
