package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// maxSkew is how far apart two clocks may be: a token's or a certificate's time, and
// the order of events in logs, are judged by them.
const maxSkew = 5 * time.Second

// peers judges the other nodes as they are seen from here.
func (j *judgement) peers() {
	f := j.f
	j.ownAddress()
	j.ports(j.f.Peers)
	for _, p := range f.Peers {
		if p.Passes > 0 {
			j.error(cause.PathMTU, p.Name, fmt.Sprintf("packets larger than %d bytes do not reach node %s, but the MTU of this node's containers is %d", p.Passes, p.Name, p.Sent),
				cause.FixPathMTU(p.Passes))
		}
		a := p.Address.Addr()
		macs, asked := f.Answers[a]
		asked = asked && f.adjacent(p)
		pinned, dev := f.pinned(a)
		switch foreign := f.foreign(p, macs); {
		case asked && len(foreign) > 0:
			j.error(cause.AddressDuplicate, p.Name, fmt.Sprintf("several machines answer ARP for %s, the address of node %s: %s", a, p.Name, strings.Join(macs, ", ")),
				cause.FixDuplicate(a, first(f.Uplinks)))
		case asked && len(macs) == 1 && pinned != "" && pinned != macs[0]:
			j.error(cause.Neighbour, p.Name, fmt.Sprintf("a permanent neighbour entry has %s for %s of node %s, which answers as %s", pinned, a, p.Name, macs[0]),
				cause.FixNeighbour(a, dev))
		case asked && len(macs) == 0 && p.Asked && p.Silent != "":
			j.error(cause.PeerUnreachable, p.Name, fmt.Sprintf("node %s (%s) does not answer ARP: %s", p.Name, p.Address, p.Silent),
				cause.FixPeer(p.Name)+p.movedMend())
		case p.Asked && p.Silent != "":
			j.silentPeer(p, asked)
		}
	}
	j.clocks()
}

func first(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}

// adjacent reports whether the peer is to answer on a link of this host.
func (f Facts) adjacent(p Peer) bool {
	return !slices.ContainsFunc(f.Routes, func(r routes.Status) bool {
		return r.Node == p.Name && (r.State == routes.NotAdjacent || r.Path == routes.Router)
	})
}

// foreign are the hardware addresses that answer for a peer and are not its own. A
// host with two interfaces on one link answers by both. Its own are those that it says;
// while it is silent, those that answer for its gateway.
func (f Facts) foreign(p Peer, macs []string) []string {
	if len(macs) < 2 && (len(p.MACs) == 0 || p.Silent != "") {
		return nil
	}
	own := p.MACs
	if p.Silent != "" && p.Subnet.IsValid() { // else a copy of the machine, which has both addresses, went unseen
		own = slices.Concat(own, f.Answers[p.gateway()])
	}
	var out []string
	for _, m := range macs {
		if !slices.Contains(own, m) {
			out = append(out, m)
		}
	}
	if len(macs) < 2 {
		return nil // a proxy on the way answers for it
	}
	return out
}

// ownAddress: nobody else is to answer for this node's own address.
func (j *judgement) ownAddress() {
	a := j.f.Address.Addr()
	for _, m := range j.f.Answers[a] {
		if !slices.ContainsFunc(j.f.Links, func(l nlx.Link) bool { return l.HardwareAddr.String() == m }) {
			j.error(cause.AddressDuplicate, a.String(), fmt.Sprintf("another machine, %s, answers ARP for this node's address %s", m, a),
				cause.FixDuplicate(a, first(j.f.Uplinks)))
		}
	}
}

// pinned returns the hardware address and interface of a's permanent neighbour entry, if any.
func (f Facts) pinned(a netip.Addr) (mac, dev string) {
	for _, n := range f.Neighbours {
		if nlx.IP(n.IP) == a && n.State&unix.NUD_PERMANENT != 0 {
			return n.HardwareAddr.String(), f.LinkName(n.LinkIndex)
		}
	}
	return "", ""
}

// clocks compares this node's clock with those of the peers that answered. The one
// that differs from most others is wrong.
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
