package reach

import (
	"context"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

const (
	// publishInterval is the initial retry delay for publishing this node's facts. The delay grows to leaderInterval while
	// there is no leader, and to a minute if the leader rejects the facts.
	publishInterval = 250 * time.Millisecond
	leaderInterval  = 2 * time.Second
	// applyDelay gives other nodes time to apply this node's new facts before it requests link proofs from them.
	applyDelay = 100 * time.Millisecond
	// minInterval is the minimum time between two checks of the LAN.
	minInterval = 20 * time.Millisecond
)

// keepPublished keeps this node's tunnel key, address and LAN up to date in the replicated state.
func (w *Ways) keepPublished(ctx context.Context) error {
	if !replica.AwaitCatchUp(ctx, w.cluster) {
		return nil
	}
	k := newLANKeeper(w.cfg.Self, w.cfg.Link, hostProber{w}, w.log)
	for failures := 0; ; {
		interval, answers := minInterval, w.answered
		switch changed, err := w.publish(ctx, k); {
		case err != nil:
			w.log.Debug("the others do not know this node's tunnel yet", "err", err)
			interval, answers = backoff.Delay(failures, publishInterval, maxPublishInterval(err)), nil
			failures++
		case changed:
			interval, answers, failures = applyDelay, nil, 0
		default:
			interval = max(time.Until(k.next()), minInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case a := <-answers:
			k.notePeerProof(a)
		case <-w.tunnelWake:
			k.tunnelChanged()
		case <-w.republish:
		case <-time.After(interval):
		}
	}
}

func maxPublishInterval(err error) time.Duration {
	switch api.CodeOf(err) {
	case api.CodeNoLeader, api.CodeUnreachable, api.CodeTimeout, api.CodeUnknownOutcome:
		return leaderInterval
	}
	return time.Minute
}

// publish updates this node's ipam.Facts in the replicated state, if they have changed. The facts tell peers how to
// reach the node: they include its WireGuard key, port, address and LAN ID. To determine the LAN ID, publish first runs
// any link tests that are due.
func (w *Ways) publish(ctx context.Context, k *lanKeeper) (changed bool, err error) {
	var was ipam.Facts
	var v lanView
	var unreached ipam.LANs
	noIPv6 := false
	w.cluster.View(func(s *ipam.State) {
		was, _ = s.Facts(w.cfg.Self)
		v = lanViewOf(s, w.cfg.Self)
		noIPv6, unreached = w.ipv6().noIPv6(s), w.unreachedFrom(s)
	})
	now := ipam.Facts{Node: w.cfg.Self, Key: w.device.Public(), Port: w.cfg.Tunnel.Port, Link: w.cfg.Link, Hidden: w.cfg.Hidden, LAN: was.LAN, NoIPv6: noIPv6, UnreachedFrom: unreached}
	// Link proofs can take seconds, so publish a changed key, port or NAT status without waiting for them.
	if !v.published || was.Link != now.Link || now == was {
		now.LAN = k.step(ctx, v)
	}
	dropped := k.filteredPeers(v)
	w.mu.Lock()
	w.dropped = dropped
	w.mu.Unlock()
	changed = now != was
	if changed {
		k.resetTimers()
		if err = w.cluster.Propose(ctx, ipam.SetFacts{Facts: now}); err == nil {
			w.log.Info("published this node's tunnel key", "lan", now.LAN, "port", now.Port)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unknown = err
	return changed, err
}
