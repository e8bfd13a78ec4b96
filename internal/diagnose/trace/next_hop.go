package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
)

// NextHop describes a neighbour on an uplink: another node or a router.
type NextHop struct {
	Node    string     // empty for a router
	Addr    netip.Addr // zero in Join, which knows only the two sides
	Dev     string
	Entry   host.Neighbour
	Answers []string // the MAC addresses that answer ARP for Addr
	Asked   bool     // an ARP request was sent
	MACs    []string // the node's own MAC addresses, if its agent has listed them
	Silent  bool     // the node's agent has not answered
}

// nextHop adds the hop for the tunnel or the neighbour to which the host sends.
func (p *path) nextHop(routeIsRight bool) {
	f, addr, uplink := p.f, p.f.nextHopAddr(), p.f.Uplink()
	if f.Tunnel.Device != "" {
		p.add(whatTunnel, f.Remote.Node, f.Tunnel.verdict())
		return
	}
	if !addr.IsValid() || !routeIsRight {
		p.add(whatNextHop, "?", unknown("not checked, because the route is wrong"))
		return
	}
	n := NextHop{Addr: addr, Dev: uplink.Name, Entry: f.Host.Neighbour(uplink.Name, addr), Answers: f.Answers, Asked: f.Asked}
	subject := addr.String()
	switch {
	case addr == f.Router:
		subject = "router " + subject
	case addr == f.NextHop && f.Remote.Node != "":
		subject, n.Node = f.Remote.Node, f.Remote.Node
	}
	v := n.verdict()
	switch {
	case !uplink.Running():
		v = unknown("no %s request for %s: %s is down", resolution(addr), addr, uplink.Name)
	case len(n.Answers) > 1 && v.code == cause.AddressDuplicate: // Join decides, because a machine may have two interfaces.
		v.state = api.TraceWarn
	case addr == f.Router && v.state == api.TraceOK && f.Tunnel.Problem.Code != "":
		v = f.Tunnel.verdict()
	}
	p.add(whatNextHop, subject, v)
}

// verdict says whether the other end of the tunnel answers.
func (t Tunnel) verdict() verdict {
	switch {
	case t.Problem.Code != "":
		return brokenBy(t.Problem)
	case t.Relay != "":
		return fine("WireGuard through the relay %s; the peer answers", t.Relay)
	}
	return fine("WireGuard; the peer answers")
}

// Findings returns what check reports about the neighbour.
func (n NextHop) Findings() []api.CheckFinding {
	p := &path{f: &Facts{}}
	p.add(whatNextHop, n.Node, n.verdict())
	return p.findings
}

func (n NextHop) verdict() verdict {
	isForeign := func(mac string) bool { return mac != "" && !slices.Contains(n.MACs, mac) }
	mac, answers := n.Entry.MAC, strings.Join(n.Answers, ", ")
	isContradicted := len(n.Answers) > 0 && !slices.Contains(n.Answers, mac)
	entryIsWrong := isForeign(mac) && (isContradicted || len(n.Answers) == 0 && n.MACs != nil)
	seen := append([]string{mac}, n.Answers...)
	foreign := slices.IndexFunc(seen, isForeign)
	nobodyAnswers := n.Asked && len(n.Answers) == 0 || !n.Asked && n.Entry.Failed
	deleteEntry, findDuplicate := "ip neigh show", "ip neigh show"
	if n.Addr.IsValid() {
		deleteEntry, findDuplicate = cause.FixNeighbour(n.Addr, n.Dev), cause.FixDuplicate(n.Addr, n.Dev)
	}
	switch {
	case entryIsWrong && n.Entry.Permanent:
		return broken(cause.Neighbour, deleteEntry,
			"the static neighbour entry for %s has %s, which is not that machine's MAC address", n, mac)
	case len(n.Answers) > 1 && slices.ContainsFunc(n.Answers, isForeign):
		return broken(cause.AddressDuplicate, findDuplicate, "several machines answer ARP for %s: %s", n, answers)
	case nobodyAnswers && n.Silent:
		return n.unreachable()
	case nobodyAnswers && mac == "":
		return n.unreachable().traceOnly()
	case foreign >= 0 && n.MACs != nil: // A proxy may answer for the node, or the entry may be outdated.
		return broken(cause.AddressDuplicate, findDuplicate,
			"duplicate IP address: %s, which is another machine, answers for %s", seen[foreign], n).traceOnly()
	case entryIsWrong:
		return warning(cause.AddressDuplicate, findDuplicate,
			"the neighbour entry for %s has %s, but %s answers ARP for it", n, mac, answers)
	case mac == "" && len(n.Answers) > 0:
		return fine("%s at %s", n.Addr, n.Answers[0])
	case mac == "":
		return fine("%s, no neighbour entry yet", n.Addr)
	}
	return fine("%s at %s", n.Addr, mac)
}

func (n NextHop) unreachable() verdict {
	fix := "ping " + n.Addr.String()
	if n.Node != "" {
		fix = cause.FixPeer(n.Node)
	}
	return broken(cause.PeerUnreachable, fix,
		"%s does not answer %s: the machine is off or on another link", n, resolution(n.Addr))
}

// String names the neighbour in a message.
func (n NextHop) String() string {
	switch {
	case n.Node == "":
		return n.Addr.String()
	case !n.Addr.IsValid():
		return "node " + n.Node
	}
	return fmt.Sprintf("node %s (%s)", n.Node, n.Addr)
}

// confirmNextHop evaluates the hop to another node again, with what only Join knows: that node's MAC addresses, or its
// silence. other is nil if the node has not answered.
func confirmNextHop(h *api.TraceHop, side, other *api.TraceSide, silent *Silence) {
	n := NextHop{
		Node: h.Subject, Entry: host.Neighbour{MAC: side.NextHopMAC, Permanent: side.Static},
		Answers: side.Answers, Asked: side.Asked, Silent: silent != nil && !silent.Dead,
	}
	if other != nil {
		n.MACs = other.MACs
	}
	switch v := n.verdict(); {
	case h.State == api.TraceUnknown:
	case v.isBroken() && v.code == h.Code: // The side's own message and fix name the address.
		h.State = api.TraceBroken
	case v.isBroken():
		*h = v.hop(h.Node, h.What, h.Subject)
	case other != nil && (h.Code == cause.AddressDuplicate || h.Code == cause.Neighbour):
		*h = fine("several interfaces of node %s are on the link", n.Node).hop(h.Node, h.What, h.Subject)
	}
}
