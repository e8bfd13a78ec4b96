package monitor

import (
	"context"
	"maps"
	"sync"
	"time"
)

// Refresh sends up to refreshProbes probes to each peer, at intervals of refreshGap.
const refreshProbes, refreshGap = 4, 500 * time.Millisecond

// Refresh probes the peers selected by want, and their relays, and returns an updated snapshot. Operator commands use
// it because s may be a whole probe interval old. It takes one round trip if all peers answer, and three seconds
// otherwise.
func (s Snapshot) Refresh(ctx context.Context, want func(Peer) bool) Snapshot {
	relays := map[string]bool{}
	for _, p := range s {
		if p.Relay != "" && want(p) {
			relays[p.Relay] = true
		}
	}
	out := maps.Clone(s)
	var mu sync.Mutex // guards out and down
	var probes sync.WaitGroup
	down := map[string]bool{}
	for id, p := range s {
		if !p.Addr.IsValid() || !want(p) && !relays[p.Name] {
			continue
		}
		probes.Go(func() {
			res := probeNow(ctx, Target{Addr: p.Addr, Source: p.Source})
			mu.Lock()
			defer mu.Unlock()
			out[id] = p.after(res)
			down[p.Name] = res == unanswered
		})
	}
	probes.Wait()
	for id, p := range out {
		if relays[p.Relay] {
			p.RelayDown = p.State != Alive && down[p.Relay]
			out[id] = p
		}
	}
	return out
}

// after returns p updated with the result of probeNow.
func (p Peer) after(res result) Peer {
	switch res {
	case answered:
		p.State, p.Silence, p.Unanswered = Alive, 0, 0
	case unanswered:
		// Mark the peer as dead only if it has answered before, because a firewall may drop all probes.
		p.Unanswered += refreshProbes
		if p.RTT > 0 || p.Missing {
			p.State = Dead
		}
	case inconclusive:
	}
	return p
}

// probeNow sends overlapping probes until one is answered.
func probeNow(ctx context.Context, t Target) result {
	probeCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, refreshProbes)
	for i := range refreshProbes {
		go func() {
			select {
			case <-probeCtx.Done():
				results <- inconclusive
			case <-time.After(time.Duration(i) * refreshGap):
				results <- connect(probeCtx, t)
			}
		}()
	}
	count := map[result]int{}
	for range refreshProbes {
		count[<-results]++
		if count[answered] > 0 {
			cancel()
		}
	}
	switch {
	case count[answered] > 0:
		return answered
	case count[unanswered] == refreshProbes && ctx.Err() == nil:
		return unanswered
	}
	return inconclusive
}
