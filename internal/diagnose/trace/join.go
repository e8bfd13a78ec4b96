package trace

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

// Silence is why the other node has not told its part.
type Silence struct {
	// Dead: its host answers, its agent does not. If not, it may be either.
	Dead bool
	// NoAnswer: nothing came back, not even an error.
	NoAnswer bool
	Text     string
}

// Join puts the parts of two nodes together: there and back. there is nil when
// nobody could be asked for the far end's part; silent then says why, or is nil
// because the far end is outside of the cluster. The two parts may be of one node.
// Pure.
func Join(from, to api.TraceEnd, here, there *api.TraceSide, silent *Silence) api.Trace {
	out := api.Trace{From: from, To: to, Hops: []api.TraceHop{}}
	add := func(direction string, hops []api.TraceHop) {
		for _, h := range hops {
			h.Direction, h.Hop = direction, len(out.Hops)+1
			out.Hops = append(out.Hops, h)
		}
	}
	add(api.TraceThere, confirm(here, there, to, silent))
	if silent != nil {
		h := silent.hop(to.Node)
		if slices.ContainsFunc(out.Hops, func(h api.TraceHop) bool { return h.State == api.TraceBroken && h.Node == here.Node }) {
			// Who did not answer, if the way there is broken, is not known.
			h.State, h.Code, h.Mend = api.TraceUnknown, "", ""
		}
		add(api.TraceThere, []api.TraceHop{h})
	}
	if there != nil {
		add(api.TraceThere, there.Enter)
		add(api.TraceBack, confirm(there, here, from, nil))
	}
	back, names := here.Enter, []api.TraceHop(nil)
	if n := len(back) - 1; n >= 0 && back[n].What == whatDNS { // last: a broken path comes before names
		back, names = back[:n], back[n:]
	}
	add(api.TraceBack, back)
	if here.Probe != nil {
		out.Probe = here.Probe
		add(api.TraceThere, []api.TraceHop{probed(here, to)})
	}
	add(api.TraceThere, names)
	conclude(&out)
	return out
}

func (s *Silence) hop(node string) api.TraceHop {
	if !s.Dead {
		return unknown("the agent cannot be queried: %s", s.Text).hop(node, whatPeer, node)
	}
	return SilentPeer{Name: node, Reason: s.Text}.verdict().hop(node, whatPeer, node)
}

// explain corrects the hop of a silent tunnel: while the far agent is silent too, more than UDP is missing.
func (s *Silence) explain(h *api.TraceHop) {
	peer := SilentPeer{Name: h.Subject, Reason: s.Text, PortSilent: !s.Dead, TunnelDown: true}
	*h = peer.verdict().hop(h.Node, h.What, h.Subject)
}

// ByTunnel reports whether a side's packets leave by the tunnel.
func ByTunnel(side api.TraceSide) bool {
	return slices.ContainsFunc(side.Leave, func(h api.TraceHop) bool { return h.What == whatTunnel })
}

// NeedsSecondLook reports whether a side may evaluate differently now that the other side has answered. That is so if the
// other side sends to another interface than assumed, or if ARP has not confirmed the neighbour entry, which the other
// side's packets may have changed.
func NeedsSecondLook(side, other api.TraceSide) bool {
	arrivesElsewhere := slices.Contains(side.MACs, other.NextHopMAC) && other.NextHopMAC != side.ArrivalMAC
	isUnconfirmed := side.Asked && !slices.Equal(side.Answers, []string{side.NextHopMAC})
	return arrivesElsewhere || isUnconfirmed
}

// confirm returns a side's outgoing hops, completed with what the other node has answered, or with its silence.
func confirm(side, other *api.TraceSide, peer api.TraceEnd, silent *Silence) []api.TraceHop {
	hops := slices.Clone(side.Leave)
	for i := range hops {
		switch h := &hops[i]; {
		case h.What == whatTunnel && h.Code == cause.UDPFiltered && silent != nil && silent.NoAnswer:
			silent.explain(h)
		case h.What == whatNextHop && h.Subject == peer.Node && peer.Node != "":
			confirmNextHop(h, side, other, silent)
		}
	}
	return hops
}

// conclude names the causes: the first broken hop, and each other fault once. It also checks the fixes.
func conclude(t *api.Trace) {
	seen := map[string]bool{}
	for i := range t.Hops {
		t.Hops[i].Mend = hint.Checked(t.Hops[i].Mend)
		h := t.Hops[i]
		if h.State == api.TraceUnknown && t.Unjudged == "" {
			t.Unjudged = fmt.Sprintf("hop %d, %s %s: %s", h.Hop, h.What, h.Subject, h.Detail)
		}
		if h.State != api.TraceBroken || seen[key(h)] {
			continue
		}
		seen[key(h)] = true
		c := api.TraceCause{Code: h.Code, Node: h.Node, Subject: h.Subject, Message: h.Detail, Mend: h.Mend, Caveat: h.Caveat, Hop: h.Hop}
		if t.Cause == nil {
			t.Cause = &c
			continue
		}
		t.Further = append(t.Further, c)
	}
	if t.Cause != nil {
		t.Unjudged = ""
	}
}

// withHop appends a hop of the request to a trace, and concludes the trace anew.
func withHop(t api.Trace, h api.TraceHop) api.Trace {
	h.Direction, h.Hop = api.TraceThere, len(t.Hops)+1
	t.Hops = append(slices.Clone(t.Hops), h)
	t.Cause, t.Further, t.Unjudged = nil, nil, ""
	conclude(&t)
	return t
}

// probed is what real packets tell.
func probed(side *api.TraceSide, to api.TraceEnd) api.TraceHop {
	r := side.Probe
	h := api.TraceHop{Node: side.Node, What: whatProbe, Subject: to.Address.String(), State: api.TraceOK}
	switch {
	case r.Received == 0 && IsExternal(to): // The probes of the service's ports decide; see WithExternal.
		h.State, h.Detail = api.TraceWarn, fmt.Sprintf("none of %d pings was answered; many devices ignore pings", r.Sent)
	case r.Received == 0:
		h.State, h.Code = api.TraceBroken, cause.PacketsLost
		if to.Node != "" {
			h.Mend = cause.FixPacketsLost(to.Node)
		}
		h.Detail = fmt.Sprintf("none of %d packets was answered", r.Sent)
		if r.Vanished != "" {
			h.Detail += "; " + r.Vanished
		}
		return h
	case r.PathMTU > 0 && r.PathMTU < r.MTU:
		h = brokenBy(PathMTU(h.Subject, r.PathMTU, r.MTU)).hop(h.Node, h.What, h.Subject)
	case r.Received < r.Sent:
		h.State, h.Detail = api.TraceWarn, fmt.Sprintf("%d of %d packets were answered", r.Received, r.Sent)
	default:
		h.Detail = fmt.Sprintf("%d of %d answered, %.2f ms", r.Received, r.Sent, r.RTT)
	}
	if r.PathMTU >= r.MTU && r.MTU > 0 {
		h.Detail += fmt.Sprintf(", path mtu %d", r.PathMTU)
	}
	return h
}

// Vanished says where the counters saw packets last, of sent ones that none was
// answered. Other traffic raises counters, too, so a place is only named when the
// counters before it have all of them and those behind it none. Pure.
func Vanished(sent int, here, there [2][]api.TraceCounter) string {
	type step struct {
		name string
		seen uint64
	}
	var steps []step
	read := func(side [2][]api.TraceCounter, leave, reverse bool) {
		if len(side[0]) != len(side[1]) {
			return
		}
		var part []step
		for i, before := range side[0] {
			after := side[1][i]
			seen := after.Enter - before.Enter
			if leave {
				seen = after.Leave - before.Leave
			}
			part = append(part, step{before.Name, seen})
		}
		if reverse {
			slices.Reverse(part)
		}
		steps = append(steps, part...)
	}
	read(here, true, false)
	read(there, false, true)
	last, gone := "", ""
	for _, s := range steps {
		switch {
		case s.seen >= uint64(sent) && gone == "":
			last = s.name
		case s.seen >= uint64(sent):
			return "" // seen behind where it was not: the counters do not tell
		case gone == "":
			gone = s.name
		}
	}
	switch {
	case last == "" && gone == "":
		return ""
	case gone == "":
		return "the requests arrived, but the replies are lost (last seen at " + last + ")"
	case last == "":
		return "the requests were not seen at " + gone
	}
	return strings.Join([]string{"last seen at", last + ",", "not at", gone}, " ")
}

// NoAddress is the trace between ends of which one has no address, and why.
func NoAddress(from, to, end api.TraceEnd, e Endpoint) api.Trace {
	t := api.Trace{From: from, To: to, Hops: []api.TraceHop{{
		Hop: 1, Direction: api.TraceThere, Node: end.Node, What: whatEndpoint, Subject: end.String(), State: api.TraceBroken,
		Detail: "the container has no address: " + e.State + ": " + e.Reason, Code: cause.Endpoint, Mend: e.fix(),
	}}}
	conclude(&t)
	return t
}
