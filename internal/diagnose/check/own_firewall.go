package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// This file finds the rules of this host's firewall that stand between it and other nodes. Each check consults them
// before it blames a silent peer.

// blockedCalls describes a rule that drops the calls of one or more peers to this node.
type blockedCalls struct {
	closedPorts
	call  firewall.Packet // the template of the dropped packets
	peers []Peer
}

// source returns the address from which the peer's packets arrive, or zero if it is not known.
func (p Peer) source() netip.Addr { return cmp.Or(p.Calling, p.Address.Addr(), p.From) }

// isCutOff reports whether a peer behind a NAT fails to reach this node. Its last known address may then be outdated.
func (f Facts) isCutOff(p Peer) bool { return p.BehindNAT && (p.Silent != "" || f.tunnelDown(p)) }

// callFrom returns the template of a packet to this node. A zero source stands for all sources.
func (f Facts) callFrom(source netip.Addr) firewall.Packet {
	return firewall.Packet{In: first(f.Uplinks), Src: source, Dst: f.Address.Addr()}
}

// blockedBy evaluates a call to the agent's port and to the tunnel's port.
func (f Facts) blockedBy(call firewall.Packet) blockedCalls {
	b := blockedCalls{closedPorts: f.closed(call, f.Address.Port(), f.TunnelPort), call: call}
	if !b.IsBan {
		return b
	}
	// An exception to a ban helps only the present address. The next one needs the port to be open.
	if all := f.closed(f.callFrom(netip.Addr{}), f.Address.Port(), f.TunnelPort); all.ports != nil {
		b.Fix = b.Fix.Then(all.Fix)
	}
	return b
}

func (b blockedCalls) hasRuleOf(other blockedCalls) bool {
	return b.Where == other.Where && b.Rule == other.Rule
}

// blockedCallsOf returns the rule that keeps a peer from reaching this node. The result is zero if there is none.
//
// A firewall that admits only some sources is healthy. So a rule counts only if it drops the peer's own address, or if
// it drops every address.
func (f Facts) blockedCallsOf(p Peer) blockedCalls {
	if p.CannotDial || !f.Address.Addr().Is4() || len(f.Uplinks) == 0 {
		return blockedCalls{}
	}
	var b blockedCalls
	if p.source().Is4() {
		b = f.blockedBy(f.callFrom(p.source()))
	}
	if f.isCutOff(p) {
		// The peer's address can change, so a port that is closed for all sources must be opened for all.
		all := f.blockedBy(f.callFrom(netip.Addr{}))
		sameDrops := all.hasRuleOf(b) && slices.Equal(all.ports, b.ports)
		if sameDrops || !p.source().IsValid() {
			b = all
		}
	}
	// A closed UDP port matters only if the tunnel is down, and it does not explain why a whole machine is silent.
	isRunning := p.Silent == "" || p.Calling.IsValid()
	breaksTunnel := b.udp && isRunning && f.tunnelDown(p)
	if !b.tcp && !breaksTunnel {
		return blockedCalls{}
	}
	b.peers = []Peer{p}
	return b
}

// ports reports each rule of this host's firewall that drops other nodes' calls. One fix covers all nodes whose calls
// the rule drops.
func (j *judgement) ports(callers []Peer) {
	var rules []blockedCalls
	for _, p := range callers {
		b := j.f.blockedCallsOf(p)
		if b.ports == nil {
			continue
		}
		if i := slices.IndexFunc(rules, b.hasRuleOf); i >= 0 {
			rules[i] = j.f.merge(rules[i], b)
		} else {
			rules = append(rules, b)
		}
	}
	for _, b := range rules {
		found := b.finding()
		j.report(found)
	}
}

// merge combines the calls that one rule drops.
func (f Facts) merge(b, other blockedCalls) blockedCalls {
	call := b.call
	isListed := call.Src == other.call.Src || slices.Contains(call.OtherSources, other.call.Src)
	switch {
	case !other.call.Src.IsValid():
		call = other.call
	case call.Src.IsValid() && !isListed:
		call.OtherSources = append(call.OtherSources, other.call.Src)
	}
	merged := f.blockedBy(call)
	merged.peers = slices.Concat(b.peers, other.peers)
	return merged
}

func (b blockedCalls) finding() cause.Finding {
	var names []string
	for _, p := range b.peers {
		if !b.call.Src.IsValid() || p.Name == p.source().String() {
			names = append(names, "node "+p.Name)
		} else {
			names = append(names, fmt.Sprintf("node %s (%s)", p.Name, p.source()))
		}
	}
	found := cause.Finding{Code: cause.PortFiltered, Subject: b.Where}.WithFix(b.Fix)
	if !b.tcp {
		found.Code = cause.UDPFiltered
	}
	who := strings.Join(names, ", ")
	found.Message = fmt.Sprintf("%s drops the packets of %s to %s at %s: %s", b.Where, who, b.closedPorts, b.call.Dst, b.Rule)
	if !b.call.Src.IsValid() {
		found.Message = fmt.Sprintf("%s closes %s for all sources, including %s: %s", b.Where, b.closedPorts, who, b.Rule)
	}
	return found
}

// ruleBlockingAgent returns the rule that keeps this node from reaching the peer's agent.
func (f Facts) ruleBlockingAgent(p Peer) (cause.Finding, bool) {
	d, blocked := f.ruleBlockingCall(p.Address, "tcp", 0)
	fix := d.Fix
	if tunnel, ok := f.ruleBlockingTunnel(p); ok && tunnel.Subject == d.Where {
		fix = fix.Then(tunnel.Fix())
	}
	message := fmt.Sprintf("%s cuts this node off from node %s at %s (tcp): %s", d.Where, p.Name, p.Address, d.Rule)
	return cause.Finding{Code: cause.PortFiltered, Subject: d.Where, Message: message}.WithFix(fix), blocked
}

// ruleBlockingTunnel returns the rule that drops this node's handshakes to the peer, or their replies.
func (f Facts) ruleBlockingTunnel(p Peer) (cause.Finding, bool) {
	if p.TunnelPort == 0 || !f.tunnelDown(p) {
		return cause.Finding{}, false
	}
	to := netip.AddrPortFrom(p.Address.Addr(), p.TunnelPort)
	d, blocked := f.ruleBlockingCall(to, "udp", f.TunnelPort)
	message := fmt.Sprintf("%s cuts this node off from node %s at %s (udp): %s", d.Where, p.Name, to, d.Rule)
	return cause.Finding{Code: cause.UDPFiltered, Subject: d.Where, Message: message}.WithFix(d.Fix), blocked
}

// beyondOwnFirewall completes the finding about a silent tunnel to a peer, for which this host's firewall has no rule.
func (f Facts) beyondOwnFirewall(silent cause.Finding, p Peer) cause.Finding {
	isRelayed := p.BehindNAT && p.CannotDial
	if !f.FiltersRead || isRelayed {
		return silent
	}
	port := cmp.Or(p.TunnelPort, f.TunnelPort)
	switch {
	case p.CannotDial:
		silent.Mend = fmt.Sprintf("on node %s: stellar check; if that finds no rule, open %d/udp in the firewall of that machine's provider", p.Name, port)
	case p.BehindNAT && !p.Calling.IsValid():
		silent.Message += "; no rule of this machine's own firewall drops the handshakes"
		silent.Mend = fmt.Sprintf("open %d/udp in the provider's firewall for this machine, usually in the provider's web console; "+
			"if the port is open there, check that the router of node %s allows outgoing UDP to that port", f.TunnelPort, p.Name)
	case !p.BehindNAT:
		silent.Mend = fmt.Sprintf("on node %s: stellar check; if that finds no rule, open %d/udp in the providers' firewalls and in the routers of both machines", p.Name, port)
	}
	return silent
}

// ruleBlockingCall returns the first rule that certainly drops this node's packets to an address, or their replies.
// sourcePort is 0 if the kernel chooses it.
func (f Facts) ruleBlockingCall(to netip.AddrPort, protocol string, sourcePort uint16) (firewall.Finding, bool) {
	own := f.Address.Addr()
	if !own.Is4() || !to.Addr().Is4() || len(f.Uplinks) == 0 {
		return firewall.Finding{}, false
	}
	call := firewall.Packet{Out: f.Uplinks[0], Src: own, Dst: to.Addr(), Protocol: protocol, Port: to.Port()}
	for _, d := range f.Filters.Judge(firewall.Hook{Family: "ip", Name: "output"}, call) {
		if d.Certain {
			return d, true
		}
	}
	return f.dropsInput(firewall.Packet{In: f.Uplinks[0], Src: to.Addr(), Dst: own, Protocol: protocol, Port: sourcePort, Established: true})
}

// uncertainCallers returns the names of the cut-off peers whose calls this host's firewall may drop, depending on their
// current address.
func (f Facts) uncertainCallers() (names []string) {
	if !f.Address.Addr().Is4() || f.TunnelPort == 0 {
		return nil
	}
	for _, p := range f.Peers {
		if f.isCutOff(p) && !p.CannotDial {
			names = append(names, p.Name)
		}
	}
	if names == nil || !f.mayDropCalls() {
		return nil
	}
	return names
}

// mayDropCalls reports whether a rule may drop calls to this node from some source.
func (f Facts) mayDropCalls() bool {
	tcp, udp := f.callFrom(netip.Addr{}), f.callFrom(netip.Addr{})
	tcp.Protocol, tcp.Port = "tcp", f.Address.Port()
	udp.Protocol, udp.Port = "udp", f.TunnelPort
	var found []firewall.Finding
	for _, hook := range inputHooks {
		found = slices.Concat(found, f.Filters.Judge(hook, tcp), f.Filters.Judge(hook, udp))
	}
	return len(found) > 0
}

// closedPorts are the ports of this node that its firewall drops.
type closedPorts struct {
	firewall.Finding          // the rule that drops the first port; its Fix opens all the ports
	ports            []string // for example "9640/tcp"
	// tcp is true if the agent's port is closed, and udp if the tunnel's port is.
	tcp, udp bool
}

func (c closedPorts) String() string { return strings.Join(c.ports, " and ") }

// The closed method finds out whether this host's firewall blocks the agent's TCP port or the tunnel's UDP port. It
// returns the blocked ports and a command that opens them. Pass 0 to skip a port.
//
// packet is a template for the incoming traffic. Its protocol and port are filled in for each of the two tests.
func (f Facts) closed(packet firewall.Packet, tcpPort, udpPort uint16) (out closedPorts) {
	for _, p := range []firewall.Packet{f.toAgent(packet, "tcp", tcpPort), f.toAgent(packet, "udp", udpPort)} {
		d, dropped := f.dropsInput(p)
		switch {
		case !dropped || p.Port == 0:
			continue
		case out.ports == nil:
			out.Finding = d
		default:
			out.Fix = out.Fix.Then(d.Fix)
		}
		out.tcp, out.udp = out.tcp || p.Protocol == "tcp", out.udp || p.Protocol == "udp"
		out.ports = append(out.ports, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
	}
	return out
}

// toAgent completes the template of a packet to the agent's port or the tunnel's port. The fix for such a packet admits every
// source, and has one spelling for both protocols if the two ports have the same number.
func (f Facts) toAgent(packet firewall.Packet, protocol string, port uint16) firewall.Packet {
	packet.Protocol, packet.Port = protocol, port
	packet.AnySource, packet.BothProtocols = true, f.Address.Port() == f.TunnelPort
	return packet
}

// inputHooks are passed by a packet for this host.
var inputHooks = []firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "input"}}

// dropsInput returns the rule that certainly drops a packet for this host.
func (f Facts) dropsInput(packet firewall.Packet) (firewall.Finding, bool) {
	for _, hook := range inputHooks {
		for _, d := range f.Filters.Judge(hook, packet) {
			if d.Certain {
				return d, true
			}
		}
	}
	return firewall.Finding{}, false
}

// fromStranger returns a sample packet to this node from a machine outside the cluster. The source is on the LAN if
// the node advertises a private address, and on the internet otherwise.
func (f Facts) fromStranger() firewall.Packet {
	p := firewall.Packet{Src: remoteClient, Dst: f.Address.Addr()}
	if uplink, ok := f.DefaultLink(); ok { // This is the fallback if no interface has the node's address.
		p.In = uplink.Name
	}
	for _, a := range f.Addrs {
		if a.Prefix.Addr() != p.Dst {
			continue
		}
		p.In = f.LinkName(a.Index)
		if cmp.Or(f.Advertised, f.Address).Addr().IsPrivate() {
			p.Src = p.Dst.Next()
			if !a.Prefix.Contains(p.Src.Next()) {
				p.Src = p.Dst.Prev()
			}
		}
	}
	return p
}

// PortAdvice returns a note if the firewall of a machine that knows no other machine would block a new node. That is no
// finding, because a single machine needs no open port.
func (f Facts) PortAdvice() []string {
	knowsOthers := len(f.Peers) > 0 || f.Waiting != nil && len(f.Waiting.Listed) > 0
	closed, isClosed := f.ClosedToNewNodes()
	if knowsOthers || !isClosed {
		return nil
	}
	fix := cause.Fix{Text: closed.Mend, Caveat: cause.Caveat(closed.Caveat)}
	return []string{closed.Message + "; before a node joins: " + fix.String()}
}

// ClosedToNewNodes returns a finding if this node is a server or may yet become one, and its firewall would block a new
// node's join or tunnel.
func (f Facts) ClosedToNewNodes() (api.CheckFinding, bool) {
	mayAdmit := f.Server || f.Waiting != nil
	if !mayAdmit || !f.Address.Addr().Is4() {
		return api.CheckFinding{}, false
	}
	d := f.closed(f.fromStranger(), f.Address.Port(), f.TunnelPort)
	return api.CheckFinding{
		Node: f.Node, Code: cause.PortFiltered, Severity: api.SeverityWarning, Subject: d.Where, Mend: d.Fix.Text, Caveat: api.Caveat(d.Fix.Caveat),
		Message: fmt.Sprintf("the firewall of node %s closes %s for new nodes (%s: %s)", f.Node, d, d.Where, d.Rule),
	}, d.ports != nil
}
