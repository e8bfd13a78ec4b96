package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/routes"
)

// samples bounds of how many endpoints, and of how many peers, packets are tried.
const samples = 256

// meeting is where packets meet filters, and what a drop there is called.
type meeting struct {
	hooks []firewall.Hook
	code  string
}

var (
	routed  = meeting{[]firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "forward"}, {Family: "ip", Name: "postrouting"}}, cause.ForwardDrop}
	bridged = meeting{routed.hooks, cause.BrNetfilter}
	ingress = meeting{[]firewall.Hook{{Family: "netdev", Name: "ingress"}, {Family: "netdev", Name: "egress"}}, cause.IngressDrop}
	sent    = meeting{[]firewall.Hook{{Family: "bridge", Name: "prerouting"}, {Family: "bridge", Name: "input"}}, cause.BridgeDrop}
	taken   = meeting{[]firewall.Hook{{Family: "bridge", Name: "output"}, {Family: "bridge", Name: "postrouting"}}, cause.BridgeDrop}
	crossed = meeting{[]firewall.Hook{{Family: "bridge", Name: "prerouting"}, {Family: "bridge", Name: "forward"}, {Family: "bridge", Name: "postrouting"}}, cause.BridgeDrop}
	queried = meeting{arrived.hooks, cause.DNSUnreachable}
	arrived = meeting{[]firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "input"}}, cause.PortFiltered}
)

// guest is a container of this node as a filter sees it.
type guest struct {
	addr netip.Addr
	port string // the host's end
}

// far is where packets of a peer's containers come from.
type far struct {
	addr   netip.Addr
	device string
}

// filters judges what packets would meet on their way between this node's containers
// and the peers', and those of the peers' agents.
func (j *judgement) filters() {
	f := j.f
	if !f.Subnet.IsValid() {
		return
	}
	j.forwarded()
	j.queries()
	guests, fars := f.guests(), f.fars()
	if f.Routed && len(f.Endpoints) == 0 {
		guests = nil // by which interface their packets would come is not known
	}
	for i, g := range guests {
		for k, p := range fars {
			if i == 0 || k == 0 {
				j.between(g, p)
			}
		}
		if i > 0 {
			j.neighbours(guests[0], g)
			j.neighbours(g, guests[0])
		}
	}
	j.others()
}

// forwarded judges what the host forwards for each sender: to and from other nodes, within its network,
// and to the outside. One fix covers all that a rule drops.
func (j *judgement) forwarded() {
	f := j.f
	var packets []firewall.Packet
	for _, s := range f.senders() {
		if s.door == "" || f.isUnfilteredBridge(s.door) {
			continue
		}
		for _, p := range f.fars() {
			if f.networkOf(p.addr) == f.networkOf(s.addr) {
				packets = append(packets, f.packet(s.door, p.device, s.addr, p.addr), f.packet(p.device, s.door, p.addr, s.addr))
			}
		}
		if s.door != f.Bridge {
			packets = append(packets, f.packet(s.door, s.door, s.addr, s.addr))
		}
	}
	for _, e := range f.Exits {
		if e.answer.Err != nil || e.answer.Type != unix.RTN_UNICAST {
			continue
		}
		out := f.packet(e.from.door, f.LinkName(e.answer.Index), e.from.addr, remoteClient)
		out.AnyDestination = true
		packets = append(packets, out)
	}
	j.meetAll(routed, packets, func(p firewall.Packet) string {
		if p.AnyDestination {
			return "containers' packets to the outside"
		}
		return fmt.Sprintf("packets from %s to %s", p.Src, p.Dst)
	})
}

// queries judges the way to the DNS server, unless the probes have passed it.
func (j *judgement) queries() {
	f := j.f
	var probed, failed bool
	for _, p := range f.Probes {
		probed, failed = probed || p.Peer == "", failed || p.Peer == "" && p.Problem != ""
	}
	if !f.DNS.IsValid() || probed && !failed {
		return
	}
	var packets []firewall.Packet
	for _, s := range f.senders() {
		if s.door != "" {
			packets = append(packets, f.queriesFrom(s.door, s.addr)...)
		}
	}
	j.meetAll(queried, packets, func(firewall.Packet) string { return fmt.Sprintf("containers' queries to the DNS server at %s", f.DNS) })
}

// queriesFrom returns a query to the DNS server by UDP, and one by TCP.
func (f Facts) queriesFrom(in string, src netip.Addr) []firewall.Packet {
	udp := f.packet(in, "", src, f.DNS)
	udp.Protocol, udp.Port, udp.DNS = "udp", 53, true
	udp.Cluster = append([]netip.Prefix{f.Network}, slices.DeleteFunc(slices.Clone(f.Others), f.Network.Overlaps)...)
	tcp := udp
	tcp.Protocol = "tcp"
	return []firewall.Packet{udp, tcp}
}

// meetAll is meets for packets that share their fixes. what names one in a message.
func (j *judgement) meetAll(m meeting, packets []firewall.Packet, what func(firewall.Packet) string) {
	for i, p := range packets {
		if d, hook, ok := j.drops(m, p); ok {
			j.errorFix(m.code, d.Where, fmt.Sprintf("%s drops %s: %s", d.Where, what(p), d.Rule), j.f.Filters.Fix(hook, packets[i:]))
		}
	}
}

// guests are the containers; where there is none, one that could be.
func (f Facts) guests() []guest {
	var out []guest
	for _, e := range f.Endpoints {
		if len(out) < samples {
			out = append(out, guest{e.Addr, e.HostIfname})
		}
	}
	if len(out) == 0 {
		addr := f.Subnet.Addr().Next().Next()
		// The kernel refuses a WireGuard client's address as a source on the bridge.
		for slices.ContainsFunc(f.Routes, func(r routes.Status) bool { return r.Destination.IsSingleIP() && r.Destination.Addr() == addr }) {
			addr = addr.Next()
		}
		out = append(out, guest{addr: addr})
	}
	return out
}

func (f Facts) fars() []far {
	var out []far
	for _, r := range f.Routes {
		if r.Kind == routes.Via && r.Device != "" && !r.Destination.IsSingleIP() && len(out) < samples { // not a client's
			out = append(out, far{r.Destination.Addr().Next().Next(), r.Device})
		}
	}
	return out
}

// between tries both ways between a container and a peer's.
func (j *judgement) between(g guest, p far) {
	door := j.f.door(g)
	out := j.f.packet(door, p.device, g.addr, p.addr)
	in := j.f.packet(p.device, door, p.addr, g.addr)
	j.meets(routed, out)
	j.meets(routed, in)
	j.meets(ingress, in)
	j.meets(ingress, out)
	if g.port != "" && !j.f.Routed {
		out.In, in.Out = g.port, g.port
		j.meets(sent, out)
		j.meets(taken, in)
		j.meets(ingress, out)
	}
}

// neighbours tries the way between two containers of this node.
func (j *judgement) neighbours(from, to guest) {
	p := j.f.packet(from.port, to.port, from.addr, to.addr)
	if j.f.Routed {
		j.meets(routed, p)
		return
	}
	j.meets(crossed, p)
	if j.f.Sysctls.BridgeNetfilter {
		p.In, p.Out = j.f.Bridge, j.f.Bridge
		j.meets(bridged, p)
	}
}

// meets reports what takes the packet away with certainty.
func (j *judgement) meets(m meeting, p firewall.Packet) {
	if d, _, ok := j.drops(m, p); ok {
		j.errorFix(m.code, d.Where, fmt.Sprintf("%s drops packets from %s to %s: %s", d.Where, p.Src, p.Dst, d.Rule), d.Fix)
	}
}

// drops returns the first rule that certainly drops the packet, unless its chain is reported already.
func (j *judgement) drops(m meeting, p firewall.Packet) (firewall.Finding, firewall.Hook, bool) {
	for _, hook := range m.hooks {
		for _, d := range j.f.Filters.Judge(hook, p) {
			if d.Certain {
				return d, hook, !slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
					return f.Subject == d.Where && (f.Code == m.code || m.code == cause.BrNetfilter)
				})
			}
		}
	}
	return firewall.Finding{}, firewall.Hook{}, false
}

// others judges what is no packet filter by name and drops packets as well.
func (j *judgement) others() {
	f := j.f
	for _, b := range f.Xfrm {
		if b.Blocks && b.Direction == "fwd" && f.Network.IsValid() && b.Dst.Overlaps(f.Network) && b.Src.Overlaps(f.Network) && !f.exempt(b.XfrmPolicy) {
			j.errorFix(cause.XfrmDrop, b.Dst.String(), fmt.Sprintf("an IPsec policy blocks forwarding from %s to %s", b.Src, b.Dst),
				b.Except(f.Network, f.Network))
		}
	}
	if f.FiltersRead && f.Masquerade && !f.masquerades() {
		j.error(cause.Masquerade, ownTable, "the masquerade rule is missing from nftables table "+ownTable+": containers reach nothing outside the cluster", cause.FixRestart())
	}
}

// ownTable is the subject of the findings about masquerading.
const ownTable = "ip " + layout.Table

// exempt reports whether an earlier policy allows all that b blocks between containers.
func (f Facts) exempt(b firewall.XfrmPolicy) bool {
	return slices.ContainsFunc(f.Xfrm, func(a host.XfrmPolicy) bool { return !a.Blocks && !a.Partial && a.Overrides(b, f.Network, f.Network) })
}

// masquerades reports whether our own rule for the way out is there.
func (f Facts) masquerades() bool {
	return slices.ContainsFunc(f.Filters.Chains, func(c *firewall.Chain) bool {
		return c.Family != "ip6" && layout.IsOwn(c.Table) && c.Name == layout.Postrouting &&
			slices.ContainsFunc(c.Rules, func(r firewall.Rule) bool { return strings.Contains(r.Text, "masquerade") })
	})
}
