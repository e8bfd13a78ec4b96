package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromTunnelReport encodes the response of Routes.ProbeTunnels.
func FromTunnelReport(r api.TunnelReport) *stellarv1.RoutesProbeTunnelsResponse {
	return &stellarv1.RoutesProbeTunnelsResponse{
		Pairs: Each(r.Pairs, func(p api.TunnelProbe) *stellarv1.TunnelProbe {
			return &stellarv1.TunnelProbe{Node: text(p.Node), Peer: text(p.Peer), Problem: text(p.Problem)}
		}),
		Silent: Each(r.Silent, FromSilent),
	}
}

// ToTunnelReport decodes the response of Routes.ProbeTunnels.
func ToTunnelReport(m *stellarv1.RoutesProbeTunnelsResponse) api.TunnelReport {
	return api.TunnelReport{
		Pairs: Each(m.GetPairs(), func(p *stellarv1.TunnelProbe) api.TunnelProbe {
			return api.TunnelProbe{Node: p.GetNode(), Peer: p.GetPeer(), Problem: p.GetProblem()}
		}),
		Silent: Each(m.GetSilent(), ToSilent),
	}
}
