package trace

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/noderules"
)

// Side evaluates this node's part of a path, in both directions.
func Side(f *Facts) *api.TraceSide {
	nextHop := f.Host.Neighbour(f.Uplink().Name, f.nextHopAddr())
	s := &api.TraceSide{
		Node: f.Node, Leave: Leave(f), Enter: append(Enter(f), Names(f)...),
		NextHopMAC: nextHop.MAC, Static: nextHop.Permanent, Answers: f.Answers, Asked: f.Asked,
		Masqueraded: !f.Answering && f.leavesByPlainBridge(),
	}
	for _, l := range f.Host.Links {
		if l.Group != noderules.LinkGroup && len(l.HardwareAddr) == 6 {
			s.MACs = append(s.MACs, l.HardwareAddr.String())
		}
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
