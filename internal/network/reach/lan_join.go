package reach

import (
	"bytes"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/ipam"
)

const (
	// joinInterval is how often this node searches its link for members of other LANs. Searches are more frequent just after a
	// change, because other nodes may be changing their LANs too.
	joinInterval = 12 * time.Second
	// One search tries at most maxJoinAttempts nodes in total, and at most maxJoinsPerLAN nodes per LAN.
	maxJoinAttempts, maxJoinsPerLAN = 16, 3
	// leftFailures is the initial failure count for members of a LAN that this node has just left. The resulting backoff
	// prevents an immediate rejoin.
	leftFailures = 4
)

// joinAttempt tracks this node's attempts to join another LAN through one of its members. Each attempt tests whether
// container packets can reach that member directly.
type joinAttempt struct {
	lan      string
	link     netip.Addr
	mac      net.HardwareAddr // the hardware address used for the last proof
	last     time.Time
	next     time.Time // when to retry, unless the hardware address changes
	failures int
	dropped  bool // The node is on the link, but the switch drops container packets.
}

// fail records a failed attempt and schedules a retry with backoff. Retries never stop, because the peer's agent may start
// or the provider's packet filter may change.
func (a *joinAttempt) fail(now time.Time) {
	a.next = now.Add(backoff.Delay(a.failures, retryInterval, proofInterval))
	a.failures++
}

func (k *lanKeeper) attemptWith(id ipam.NodeID) *joinAttempt {
	if k.joins[id] == nil {
		k.joins[id] = &joinAttempt{}
	}
	return k.joins[id]
}

// join chooses the LAN that this node should belong to, given its current LAN ID. Nodes move only to a lower ID, so
// join tests the direct link to members of such LANs. If a test passes, the result is that member's LAN ID, which the
// caller then publishes. If all tests fail, or no search is due, the result is the current ID.
func (k *lanKeeper) join(ctx context.Context, v lanView, lan string) string {
	now := time.Now()
	if now.Before(k.nextJoin) {
		return lan
	}
	k.nextJoin = now.Add(backoff.Delay(k.searches, retryInterval, joinInterval))
	k.searches++
	candidates := k.joinCandidates(v, lan)
	if len(candidates) > maxJoinAttempts {
		if k.joins[candidates[maxJoinAttempts].ID].last.IsZero() {
			k.nextJoin = now.Add(retryInterval)
		}
		candidates = candidates[:maxJoinAttempts]
	}
	// Test the links to all candidates in parallel, and stop at the first success. The winner may not have the lowest
	// LAN ID among them. That is harmless, because the next search tries the lower IDs again.
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	passes := make([]bool, len(candidates))
	var proofs sync.WaitGroup
	for i, o := range candidates {
		a := k.joins[o.ID]
		proofs.Go(func() {
			passes[i] = k.tryJoin(search, o, a)
			if passes[i] {
				cancel()
			}
		})
	}
	proofs.Wait()
	for i, o := range candidates {
		if passes[i] && v.published && k.splitting(ctx, v, o) {
			k.joins[o.ID].fail(time.Now())
		} else if passes[i] {
			lan = min(lan, o.lan)
		}
		if next := k.joins[o.ID].next; next.After(now) && next.Before(k.nextJoin) {
			k.nextJoin = next
		}
	}
	return lan
}

// splitting reports whether node o seems to be separated from the rest of its LAN.
//
// Suppose that o was just moved to this node's site, and still publishes its old LAN ID. If this node adopted that ID,
// it would replace its working tunnels to the old site with broken direct routes.
//
// To detect this, splitting probes the members of o's LAN. It returns true if at least half of the responding members
// cannot be reached directly.
func (k *lanKeeper) splitting(ctx context.Context, v lanView, o neighbour) bool {
	members := slices.DeleteFunc(slices.Clone(v.others), func(m neighbour) bool { return m.lan != o.lan || m.ID == o.ID || !m.tunnels })
	var here, elsewhere atomic.Int32
	var probes sync.WaitGroup
	for _, m := range members[:min(len(members), maxMembers)] {
		probes.Go(func() {
			if k.probe.resolve(ctx, m.link, nil) != nil && k.probe.dial(ctx, m) {
				here.Add(1)
			} else if k.probe.agentAnswers(ctx, m) {
				elsewhere.Add(1)
			}
		})
	}
	probes.Wait()
	return elsewhere.Load() > here.Load() // The count "here" does not include o itself.
}

// joinCandidates returns the nodes whose LAN this node could join. A candidate's LAN ID must be lower than the given
// ID, and its address must be reachable without a router. The least recently tried node comes first.
func (k *lanKeeper) joinCandidates(v lanView, lan string) (out []neighbour) {
	exists := map[ipam.NodeID]bool{}
	// A node without WireGuard publishes no LAN ID. It therefore appears to be in the first LAN, whose ID is "",
	// wherever it really is. Only nodes with WireGuard have proven their membership. If the first LAN has such a proven
	// member, skip the unproven ones.
	proven := slices.ContainsFunc(v.others, func(o neighbour) bool { return o.lan == "" && o.tunnels })
	for _, o := range v.others {
		exists[o.ID] = true
		lanIsUnproven := proven && !o.tunnels
		if o.lan >= lan || lanIsUnproven || !k.probe.onLink(o.link) {
			continue
		}
		if a := k.attemptWith(o.ID); a.lan != o.lan || a.link != o.link {
			*a = joinAttempt{lan: o.lan, link: o.link}
		}
		out = append(out, o)
	}
	maps.DeleteFunc(k.joins, func(id ipam.NodeID, _ *joinAttempt) bool { return !exists[id] })
	slices.SortStableFunc(out, func(a, b neighbour) int { return k.joins[a.ID].last.Compare(k.joins[b.ID].last) })
	perLAN := map[string]int{}
	return slices.DeleteFunc(out, func(o neighbour) bool {
		perLAN[o.lan]++
		return perLAN[o.lan] > maxJoinsPerLAN
	})
}

// tryJoin reports whether this node qualifies for o's LAN, by testing that container packets pass directly between the
// two nodes. It first checks the certificate of the device at o's address, because many sites use the same private
// addresses.
func (k *lanKeeper) tryJoin(ctx context.Context, o neighbour, a *joinAttempt) bool {
	a.last = time.Now()
	mac := k.probe.resolve(ctx, o.link, nil)
	if mac == nil || bytes.Equal(mac, a.mac) && time.Now().Before(a.next) {
		return false
	}
	if a.mac != nil && !bytes.Equal(mac, a.mac) {
		a.failures, a.dropped = 0, false
	}
	a.mac = mac
	if k.probe.dial(ctx, o) {
		switch passes, err := k.probe.prove(ctx, o, mac); {
		case err != nil:
			k.log.Debug("no verdict about a link", "node", o.Name, "at", o.link, "err", err)
		case passes:
			a.dropped = false
			return true
		case !a.dropped:
			a.dropped = true
			k.log.Info("the switch drops container packets: using the tunnel", "to", o.Name)
		}
	}
	a.fail(time.Now())
	return false
}

// filteredPeers returns the names of the nodes that a packet filter keeps out of this node's LAN. Some Ethernet
// switches pass traffic between hosts, but drop packets with container addresses. If a link test has shown this for one
// member of another LAN, the result includes all its members.
func (k *lanKeeper) filteredPeers(v lanView) map[string]bool {
	lans, names := map[string]bool{}, map[string]bool{}
	for _, o := range v.others {
		if a := k.joins[o.ID]; a != nil && a.dropped && o.lan != v.lan {
			lans[o.lan] = true
		}
	}
	for _, o := range v.others {
		if lans[o.lan] {
			names[o.Name] = true
		}
	}
	return names
}
