package check

import (
	"cmp"
	"fmt"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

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
