package check

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/routes/tunnel"
)

// Client is a laptop or phone that connects to this node by WireGuard.
type Client struct {
	Name    string
	Addr    netip.Addr
	Contact tunnel.Contact
	// Connected is true if the client's last handshake is still valid.
	Connected bool
}

// The clients check reports firewall rules that block WireGuard clients. A client must be able to reach the tunnel's
// port, the DNS server and the containers on all nodes. The check sends no probes, because a client may be switched
// off.
func (j *judgement) clients() {
	f := j.f
	if f.Tunnel == "" || !f.Subnet.IsValid() {
		return
	}
	targets := f.fars()
	for _, s := range f.senders() {
		if !f.isUnfilteredBridge(s.door) {
			targets = append(targets, far{s.addr, s.door})
		}
	}
	targets = slices.DeleteFunc(targets, func(t far) bool { return t.device == "" || f.networkOf(t.addr) != f.networkOf(f.Subnet.Addr()) })
	for _, c := range f.Clients[:min(len(f.Clients), samples)] {
		closed, isClosed := f.ClosedToClient(c)
		reported := slices.ContainsFunc(j.found, func(o api.CheckFinding) bool { return o.Code == closed.Code && o.Subject == closed.Subject })
		if isClosed && !reported {
			j.report(closed)
		}
		var queries, packets []firewall.Packet
		if f.DNS.IsValid() {
			queries = f.queriesFrom(f.Tunnel, c.Addr)
		}
		j.meetAll(queried, queries, func(firewall.Packet) string {
			return fmt.Sprintf("the queries of client %s to the DNS server at %s", c.Name, f.DNS)
		})
		for _, t := range targets {
			reply := f.packet(t.device, f.Tunnel, t.addr, c.Addr)
			reply.Established = true
			packets = append(packets, f.packet(f.Tunnel, t.device, c.Addr, t.addr), reply)
		}
		j.meetAll(routed, packets, func(p firewall.Packet) string {
			return fmt.Sprintf("packets from %s to %s, on a path of client %s", p.Src, p.Dst, c.Name)
		})
	}
}

// ClosedToClient returns a finding if the client is not connected and this host's firewall drops its handshakes.
func (f Facts) ClosedToClient(c Client) (cause.Finding, bool) {
	if c.Connected || !f.Address.Addr().Is4() {
		return cause.Finding{}, false
	}
	handshake := f.fromStranger()
	if last := c.Contact.Endpoint.Addr(); last.Is4() {
		handshake.Src = last
	}
	d := f.closed(handshake, 0, f.TunnelPort)
	return cause.Finding{
		Code: cause.UDPFiltered, Subject: d.Where, Message: fmt.Sprintf("%s drops the handshakes of client %s at %s: %s", d.Where, c.Name, d, d.Rule),
	}.WithFix(d.Fix), d.ports != nil
}
