package trace

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/network/external"
)

// whatLAN labels the hop that places an address on another node's LAN.
const whatLAN = "lan"

// maxLANs is the maximum number of LANs for which a trace offers a fix.
const maxLANs = 4

// LAN holds one node's facts about the destination of a trace that leads out of the cluster.
type LAN struct {
	Node      string
	Address   netip.Addr
	Neighbour lan.Neighbour
	Network   string             // the network of the trace's source
	Port      uint16             // the trace's TCP port, or 0
	Services  []external.Service // the node's external services
	Macvlan   cause.Finding      // set if the address is silent because it belongs to a container of the node
}

// Side returns the node's response to api.TraceSideSpec.LAN. It has no side effects.
func (l LAN) Side() api.TraceSide {
	side := api.TraceSide{Node: l.Node, Answers: l.Neighbour.MACs, Asked: l.Neighbour.OnLink}
	var place string
	switch {
	case l.Macvlan.Code != "":
		v := broken(l.Macvlan.Code, cause.OnNode(l.Node, l.Macvlan.Mend), "%s", l.Macvlan.Message)
		side.Leave = []api.TraceHop{v.hop(l.Node, whatLAN, l.Address.String())}
		return side
	case l.Neighbour.IsOwn:
		place = "is an address of node " + l.Node
	case l.Neighbour.IsSilent():
		place = "is in the LAN of node " + l.Node + ", where no device answers ARP for it now"
	case l.Neighbour.OnLink:
		place = "is on the LAN of node " + l.Node
	default:
		return side
	}
	side.Leave = []api.TraceHop{broken(cause.OtherLAN, l.Fix(), "%s", place).hop(l.Node, whatLAN, l.Address.String())}
	return side
}

// Fix returns the command that lets the source reach the address by a name. It reuses an external service that leads
// to the same device in the source's network.
func (l LAN) Fix() string {
	wanted := external.Service{Network: l.Network}
	if !l.Neighbour.IsOwn {
		wanted.Device = l.Address
	}
	wanted.Name = l.freeName()
	for _, s := range l.Services {
		if s.Network != wanted.Network || s.Device != wanted.Device {
			continue
		}
		passesDevice := l.Port == 0 && !s.OnHost()
		if passesDevice || s.Ports.Contains(unix.IPPROTO_TCP, l.Port) {
			return "use the name " + s.Name + " in place of the address; it is an external service of node " + l.Node
		}
		if !s.OnHost() { // Another port of the host belongs to another program.
			wanted = s
		}
	}
	command := wanted.AddCommand() + "PORTS"
	if l.Port != 0 {
		wanted.Ports = wanted.Ports.With(external.PortRange{Protocol: unix.IPPROTO_TCP, First: l.Port, Last: l.Port})
		command = wanted.AddCommand()
	}
	return fmt.Sprintf("on node %s: `%s`; then use the name %s in place of the address", l.Node, command, wanted.Name)
}

// notInName matches the characters of a node's name that a DNS label must not have.
var notInName = regexp.MustCompile(`[^a-z0-9-]`)

// freeName suggests a name that none of the node's external services has. It begins with the node's name, because
// another LAN may have the same address.
func (l LAN) freeName() string {
	const maxPrefix = 40
	prefix := notInName.ReplaceAllString(strings.ToLower(l.Node), "-")
	suffix := "host"
	if !l.Neighbour.IsOwn {
		suffix = fmt.Sprint(l.Address.As4()[3])
	}
	base := prefix[:min(len(prefix), maxPrefix)] + "-" + suffix
	name := base
	for n := 2; slices.ContainsFunc(l.Services, func(s external.Service) bool { return s.Name == name }); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// OtherLANs selects the responses to api.TraceSideSpec.LAN that explain why the source's node does not reach an
// address. It has no side effects.
//
// Many LANs have the same range, so a LAN in which a device answers comes before one that only has the range. Of
// several nodes that see the same device, the first one is returned. A node whose own macvlan container has the address
// is returned alone, if it is the source's node, or if no other node sees the container.
func OtherLANs(source string, responses []api.TraceSide) []api.TraceSide {
	var answering, silent, macvlan []api.TraceSide
	sourceHasRange := false
	for _, r := range responses {
		hasAddress := len(r.Leave) == 1 && r.Leave[0].What == whatLAN
		isSilent := r.Asked && len(r.Answers) == 0
		switch {
		case !hasAddress:
		case r.Leave[0].Code == cause.Macvlan:
			macvlan = append(macvlan, r)
		case r.Node == source && !isSilent:
			return nil
		case r.Node == source:
			sourceHasRange = true
		case isSilent:
			silent = append(silent, r)
		default:
			answering = append(answering, r)
		}
	}
	isOwnContainer := func(r api.TraceSide) bool { return r.Node == source }
	if i := slices.IndexFunc(macvlan, isOwnContainer); i >= 0 {
		return macvlan[i : i+1]
	}
	if len(answering) == 0 && len(macvlan) > 0 {
		return macvlan[:1]
	}
	if len(answering) == 0 && !sourceHasRange {
		return silent
	}
	return onePerDevice(answering)
}

func onePerDevice(responses []api.TraceSide) (out []api.TraceSide) {
	for _, r := range responses {
		sameDevice := func(o api.TraceSide) bool { return len(r.Answers) > 0 && slices.Equal(r.Answers, o.Answers) }
		if !slices.ContainsFunc(out, sameDevice) {
			out = append(out, r)
		}
	}
	return out
}

// MayBeOtherLAN reports whether a trace would end as it does if its destination were on another node's LAN.
func MayBeOtherLAN(t api.Trace) bool {
	if t.Cause != nil {
		return followsFromOtherLAN(t.Hops[t.Cause.Hop-1], t.To.Address)
	}
	hasAnswered := func(h api.TraceHop) bool {
		return (h.What == WhatConnection || h.What == whatProbe) && h.State != api.TraceUnknown
	}
	return !slices.ContainsFunc(t.Hops, hasAnswered)
}

// followsFromOtherLAN reports whether a broken hop is irrelevant if the destination is on another node's LAN, because
// no route or firewall rule of the source's node would help.
func followsFromOtherLAN(h api.TraceHop, destination netip.Addr) bool {
	switch h.Code {
	case cause.PacketsLost, cause.ForwardDrop, cause.HostFilter, cause.DefaultRoute:
		return h.State == api.TraceBroken
	case cause.PeerUnreachable:
		return h.Subject == destination.String()
	}
	return false
}

// WithOtherLANs replaces the hops that merely miss the destination with one hop that names its LANs. lans is the
// non-empty result of OtherLANs. The hop is only a warning unless packets have shown that the destination is
// unreachable, because two LANs may be joined by a router. WithOtherLANs has no side effects.
func WithOtherLANs(t api.Trace, lans []api.TraceSide, isUnreachable bool) api.Trace {
	var places, fixes []string
	for _, l := range lans[:min(len(lans), maxLANs)] {
		places = append(places, l.Leave[0].Detail)
		fixes = append(fixes, l.Leave[0].Mend)
	}
	h := lans[0].Leave[0]
	h.Detail = fmt.Sprintf("%s %s; Stellar routes no LAN to node %s", t.To.Address, strings.Join(places, ", and "), t.From.Node)
	if h.Code == cause.Macvlan {
		h.Detail = fmt.Sprintf("%s %s", t.To.Address, places[0])
	}
	h.Mend = strings.Join(fixes, "; or ")
	if !isUnreachable {
		h.State = api.TraceWarn
	}
	isSuperseded := func(h api.TraceHop) bool { return followsFromOtherLAN(h, t.To.Address) }
	return withHop(without(t, isSuperseded), h)
}
