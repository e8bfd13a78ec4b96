package trace

import (
	"slices"

	"stellar.io/stellar/api"
)

// Side judges what Collect has found: this node's part of the way. Pure.
func Side(f *Facts) *api.TraceSide {
	s := &api.TraceSide{
		Node: f.Node, Leave: Leave(f), Enter: append(Enter(f), Names(f)...), MACs: f.Host.MACs,
		NextHopMAC: f.Host.Hop.MAC, Static: f.Host.Hop.Permanent, Answers: f.Host.Answers, Asked: f.Host.Asked,
		Masqueraded: !f.Answering && f.Lease.IsValid() && f.ConnectedAddress.IsValid(),
	}
	if f.Endpoint.Known && !f.Endpoint.Up { // it has no link and no route, so each other hop would name a false cause
		p := &path{f: f}
		p.endpoint()
		s.Leave, s.Enter = p.hops, p.hops
	}
	if f.FastPath {
		s.Leave = withFastPath(f, s.Leave)
	}
	if s.NextHopMAC == "" && len(s.Answers) == 1 {
		s.NextHopMAC = s.Answers[0]
	}
	return s
}

// withFastPath adds the hop at which packets leave the way that the other hops describe.
func withFastPath(f *Facts, hops []api.TraceHop) []api.TraceHop {
	i := slices.IndexFunc(hops, func(h api.TraceHop) bool { return h.What == whatHostEnd })
	if i < 0 {
		return hops
	}
	return slices.Insert(hops, i+1, api.TraceHop{
		Node: f.Node, What: whatFastPath, Subject: hops[i].Subject, State: api.TraceOK,
		Detail: "on " + f.Node + ", TCP and UDP bypass the bridge and the host's filters in both directions; ICMP and published ports do not",
	})
}
