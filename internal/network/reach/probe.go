package reach

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

const (
	// probeTimeout is long enough to retry a lost handshake and to try a second address.
	probeTimeout  = 3500 * time.Millisecond
	probeInterval = 50 * time.Millisecond
)

// Probe tests the tunnels that encrypt=always would use, by attempting a handshake with each peer. It returns a result
// for each peer that this node can evaluate. It does not change any routes.
func (w *Ways) Probe(ctx context.Context) []api.TunnelProbe {
	w.setProbing(+1)
	defer w.setProbing(-1)
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for {
		contacts, err := w.Look()
		if err != nil {
			contacts = w.Contacts()
		}
		var results []api.TunnelProbe
		waiting := false
		w.cluster.View(func(s *ipam.State) { results, waiting = evaluateProbe(s, w.cfg.Self, contacts, time.Now()) })
		if !waiting || w.device == nil {
			return results
		}
		if !chans.Sleep(ctx, probeInterval) {
			return results
		}
	}
}

func (w *Ways) setProbing(delta int) {
	w.mu.Lock()
	w.probing += delta
	w.mu.Unlock()
	w.Changed()
}

// evaluateProbe computes the probe results from the current handshakes, without side effects. waiting is true if a handshake
// is still missing. Relayed peers are omitted, because their paths work if both ends have a handshake with the relay.
func evaluateProbe(s *ipam.State, self ipam.NodeID, contacts []tunnel.Contact, now time.Time) (out []api.TunnelProbe, waiting bool) {
	policy := routes.PolicyOf(s)
	policy.Encrypt = true
	hasKey := map[string]bool{}
	for m := range s.Nodes() {
		f, _ := s.Facts(m.ID)
		if !m.Removed && f.Key != [32]byte{} {
			hasKey[m.Name] = true
			policy.Relay = policy.Relay || !f.Hidden // The leader selects a relay on demand.
		}
	}
	own, _ := s.Node(self)
	alive := alivePeers(contacts, now)
	for _, p := range nodesOf(policy.Peers(s, self)) {
		result := api.TunnelProbe{Node: own.Name, Peer: p.Node}
		switch {
		case p.Path == routes.Relay:
			continue
		case !hasKey[own.Name]:
			result.Problem = own.Name + " has no WireGuard"
		case !hasKey[p.Node]:
			result.Problem = p.Node + " has no WireGuard"
		case p.Path == routes.NoPath:
			result.Problem = "both are behind a NAT, and no node can relay"
		case !alive[p.Node]:
			result.Problem, waiting = "no WireGuard handshake (is the UDP port open on both?)", true
		}
		out = append(out, result)
	}
	return out, waiting
}

// CutPairs merges the probe results of several nodes, and returns the sorted node pairs that have no working tunnel. A pair
// works if either end has seen a handshake.
func CutPairs(results []api.TunnelProbe) (cut []api.TunnelProbe) {
	problems := map[[2]string]string{}
	for _, r := range results {
		pair := [2]string{min(r.Node, r.Peer), max(r.Node, r.Peer)}
		if _, seen := problems[pair]; !seen || r.Problem == "" {
			problems[pair] = r.Problem
		}
	}
	for pair, problem := range problems {
		if problem != "" {
			cut = append(cut, api.TunnelProbe{Node: pair[0], Peer: pair[1], Problem: problem})
		}
	}
	slices.SortFunc(cut, func(a, b api.TunnelProbe) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Peer, b.Peer))
	})
	return cut
}

// PlainPairs predicts which pairs of nodes would lose connectivity if encrypt=always were turned on while the given
// node's agent is down. That node could not switch to the tunnel, so its peers would drop its unencrypted packets. The
// result has a failed probe for each peer that the node currently reaches without encryption.
func PlainPairs(s *ipam.State, silent ipam.Node) (out []api.TunnelProbe) {
	for _, p := range nodesOf(routes.PeersOf(s, silent.ID)) {
		if p.Path.Plain() {
			out = append(out, api.TunnelProbe{Node: silent.Name, Peer: p.Node, Problem: "until the agent of " + silent.Name + " applies the setting"})
		}
	}
	return out
}

// nodesOf returns one peer for each node that holds a subnet.
func nodesOf(peers []routes.Peer) (out []routes.Peer) {
	seen := map[string]bool{}
	for _, p := range peers {
		if !p.Client && !p.Quarantined && !seen[p.Node] {
			seen[p.Node] = true
			out = append(out, p)
		}
	}
	return out
}

func alivePeers(contacts []tunnel.Contact, now time.Time) map[string]bool {
	alive := make(map[string]bool, len(contacts))
	for _, c := range contacts {
		alive[c.Node] = c.Alive(now)
	}
	return alive
}
