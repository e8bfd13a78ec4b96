package check

import (
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/routes"
)

// maxSkew is how far apart two clocks may be: a token's or a certificate's time, and
// the order of events in logs, are judged by them.
const maxSkew = 5 * time.Second

// peers reports the faults of the other nodes, as this node sees them.
func (j *judgement) peers() {
	f := &j.f
	j.ports(f.Peers)
	for _, p := range f.Peers {
		if p.Passes > 0 {
			found := trace.PathMTU("node "+p.Name, p.Passes, p.Sent)
			j.error(found.Code, p.Name, found.Message, found.Mend)
		}
		n := f.nextHop(p)
		onLink := n.Findings()
		for _, found := range onLink {
			if found.Code == cause.PeerUnreachable {
				found.Mend += p.movedMend()
			}
			j.record(found)
		}
		if n.Silent && onLink == nil {
			j.silentPeer(p, n.Asked)
		}
	}
	j.clocks()
}

// nextHop returns what is known of a peer as a neighbour on an uplink.
func (f *Facts) nextHop(p Peer) trace.NextHop {
	n := trace.NextHop{Node: p.Name, Addr: p.Address.Addr(), MACs: p.MACs, Silent: p.Asked && p.Silent != ""}
	i := slices.IndexFunc(f.Routes, func(r routes.Status) bool {
		isDirect := r.Gateway == n.Addr && r.Device != "" && r.Path != routes.Router
		return r.Node == p.Name && isDirect
	})
	if answers, asked := f.Answers[n.Addr]; asked && i >= 0 {
		n.Dev, n.Answers, n.Asked = f.Routes[i].Device, answers, true
		n.Entry = f.Neighbour(n.Dev, n.Addr)
	}
	return n
}

func first(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}

// clocks compares this node's clock with the clocks of the peers that answered. A clock that differs from most others is
// wrong.
func (j *judgement) clocks() {
	var differ, agree []Peer
	for _, p := range j.f.Peers {
		switch {
		case !p.Asked || p.Silent != "":
		case p.Ahead.Abs()-p.Within > maxSkew:
			differ = append(differ, p)
		default:
			agree = append(agree, p)
		}
	}
	const mend = "synchronize the clock by NTP; timedatectl shows its state"
	if len(differ) > len(agree) {
		p := differ[0]
		with := "node " + p.Name
		if len(differ) > 1 {
			with = fmt.Sprintf("%d other nodes", len(differ))
		}
		j.error(cause.Clock, j.f.Node, fmt.Sprintf("the clock of this node is %s that of %s by %s", aheadOrBehind(-p.Ahead), with, p.Ahead.Abs().Round(time.Second)), mend)
		return
	}
	for _, p := range differ {
		j.warn(cause.Clock, p.Name, fmt.Sprintf("the clock of node %s is %s this node's by %s", p.Name, aheadOrBehind(p.Ahead), p.Ahead.Abs().Round(time.Second)), "on node "+p.Name+": "+mend)
	}
}

func aheadOrBehind(d time.Duration) string {
	if d < 0 {
		return "behind"
	}
	return "ahead of"
}
