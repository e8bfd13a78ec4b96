package reach

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

// addCandidates extends each peer's tunnel endpoints with the addresses from Config.Candidates. It skips peers that
// cannot be dialled.
func (w *Ways) addCandidates(peers []tunnel.Peer) {
	if w.cfg.Candidates == nil {
		return
	}
	for i := range peers {
		p := &peers[i]
		var own, theirs ipam.Facts
		w.cluster.View(func(s *ipam.State) {
			m, _ := s.NodeByName(p.Node)
			own, _ = s.Facts(w.cfg.Self)
			theirs, _ = s.Facts(m.ID)
		})
		if len(p.At) > 0 && theirs.Node != "" && !theirs.Hidden {
			p.At = mergeEndpoints(p.At, w.cfg.Candidates(theirs.Node), own.LAN == theirs.LAN)
		}
	}
}

// mergeEndpoints combines a peer's known WireGuard endpoints (listed) with additional addresses at which the peer may
// answer (candidates). The result has no duplicates, and is in order of preference:
//   - listed[0], if the peer is on the same LAN, because that entry is then its LAN address;
//   - the candidates, each with the port of listed[0];
//   - the remaining listed endpoints.
func mergeEndpoints(listed []netip.AddrPort, candidates []netip.Addr, sameLAN bool) (out []netip.AddrPort) {
	add := func(at netip.AddrPort) {
		if !slices.Contains(out, at) {
			out = append(out, at)
		}
	}
	if sameLAN {
		add(listed[0])
	}
	for _, addr := range candidates {
		add(netip.AddrPortFrom(addr, listed[0].Port()))
	}
	for _, at := range listed {
		add(at)
	}
	return out
}
