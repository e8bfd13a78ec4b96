package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// containerGroup is the interface group that contains Stellar's bridge and the host end of each container's veth.
const containerGroup = 147

// exception is a rule that accepts packets. Zero fields match everything.
type exception struct {
	in, out  link
	src, dst []netip.Prefix
	arp      bool
	protocol string
	port     uint16
	lastPort uint16 // the end of a range that begins at port, or 0
	// hostPorts matches the connection's original destination port, which is the published port on the host.
	hostPorts PortRange
	// established limits the rule to the conntrack states ESTABLISHED and RELATED. The rule then accepts replies, but
	// no new connections.
	established bool
	// bothProtocols means that a twin for the other one of TCP and UDP exists. A syntax that can name both formats the twins alike.
	bothProtocols bool
	// cluster is the cluster's prefix that contains the source or else the destination, or the source alone if none does.
	cluster netip.Prefix
	// tunnelled means that the packets enter or leave by Stellar's tunnel.
	tunnelled bool

	// These fields select the rule's caveat.
	everySource bool // it opens a port of the host for all sources
	liftsBan    bool // it exempts single sources from a ban
	pinsAddress bool // it names an address that can change by itself
}

func (e exception) ipv6() bool {
	return slices.ContainsFunc(slices.Concat(e.src, e.dst), func(p netip.Prefix) bool { return p.Addr().Is6() })
}

// link is the incoming or outgoing interface in a suggested rule. The field `containers` is true if the interface is in
// containerGroup. For a container's veth, the rule then matches all containers' veths, because an individual veth's
// name changes.
type link struct {
	name       string
	containers bool
}

// exceptions returns the accept rules that a firewall needs to let p pass the hook h. The packet serves as a sample, so
// the rules cover the same kind of traffic for other containers too. For example, a container's address is usually
// widened to its cluster prefix. Beyond that, the rules accept as little as possible. isBanned is true if the rule that drops p singles out its source.
func exceptions(h Hook, p Packet, isBanned bool) []exception {
	e := exception{
		in: p.link(p.In), out: p.link(p.Out), src: p.scope(p.Src), dst: p.scope(p.Dst),
		protocol: p.Protocol, port: p.Port, lastPort: p.LastPort, established: p.Established && h.Family == "ip",
	}
	e.cluster = e.src[0]
	if p.inCluster(p.Dst) && !p.inCluster(p.Src) {
		e.cluster = e.dst[0]
	}
	if p.AnyDestination {
		e.dst = nil
	}
	switch h.Name {
	case "prerouting", "input":
		e.out = link{}
	case "output", "postrouting":
		e.in = link{}
	case "ingress", "egress": // the chain belongs to an interface
		e.in, e.out = link{}, link{}
	}
	inCluster := p.inCluster(p.Src) && p.inCluster(p.Dst)
	hostTraffic := h.Family == "ip" && (h.Name == "input" || h.Name == "output")
	switch {
	case p.ARP:
		return []exception{{in: e.in, out: e.out, arp: true}}
	case p.DNS:
		e.src, e.dst = p.Cluster, nil // a bridge's address changes with the node's subnet
		udp, tcp := e, e
		udp.protocol, tcp.protocol = "udp", "tcp"
		return []exception{udp, tcp}
	case p.Published:
		e.src = nil // Stellar's own rules restrict the port's clients.
		e.hostPorts = p.HostPorts
		e.tunnelled = p.Tunnel != "" && (p.In == p.Tunnel || p.Out == p.Tunnel)
		// Narrow the rule to the container's address, except for a forwarded port (p.Label != 0). The address behind a
		// forwarded port can change, so that rule must cover the whole prefix.
		if p.Label == 0 {
			e.dst, e.pinsAddress = []netip.Prefix{single(p.Dst)}, true
		}
		return []exception{e}
	case hostTraffic || p.Port != 0:
		return p.hostExceptions(e, isBanned)
	case inCluster:
		e.established = false
	}
	back := exception{in: e.out, out: e.in, src: e.dst, dst: e.src, cluster: e.cluster, established: !inCluster && !p.Established && h.Family == "ip"}
	if inCluster {
		back.cluster = p.scope(p.Dst)[0]
	}
	if h.Name != "forward" || back.in == e.in && slices.Equal(back.src, e.src) {
		return []exception{e}
	}
	return []exception{e, back}
}

// hostExceptions narrows e to the packet's port and exact addresses, so that the host's services are not opened to all
// containers.
func (p Packet) hostExceptions(e exception, isBanned bool) []exception {
	e.src, e.dst = []netip.Prefix{single(p.Src)}, []netip.Prefix{single(p.Dst)}
	for _, a := range p.OtherSources {
		e.src = append(e.src, single(a))
	}
	switch {
	case p.AnySource && isBanned && p.Src.IsValid():
		e.dst, e.liftsBan = nil, true
	case p.AnySource:
		e.src, e.dst, e.everySource = nil, nil, true
	default:
		e.pinsAddress = !p.FixedAddresses
	}
	if p.Port != 0 {
		e.in = link{} // Other nodes may connect through any interface.
	}
	if !p.BothProtocols {
		return []exception{e}
	}
	e.bothProtocols = true
	tcp, udp := e, e
	tcp.protocol, udp.protocol = "tcp", "udp"
	return []exception{tcp, udp}
}

func (p Packet) link(name string) link {
	return link{name: name, containers: p.Groups[name] == containerGroup}
}

func (p Packet) inCluster(a netip.Addr) bool {
	return slices.ContainsFunc(p.Cluster, func(c netip.Prefix) bool { return c.Contains(a) })
}

// scope returns the first cluster prefix that contains the address, or a single-address prefix if none does.
func (p Packet) scope(a netip.Addr) []netip.Prefix {
	if i := slices.IndexFunc(p.Cluster, func(c netip.Prefix) bool { return c.Contains(a) }); i >= 0 {
		return p.Cluster[i : i+1]
	}
	return []netip.Prefix{single(a)}
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// addresses formats prefixes, omitting the prefix length for single addresses.
func addresses(list []netip.Prefix) (out []string) {
	for _, p := range list {
		out = append(out, strings.TrimSuffix(p.String(), fmt.Sprintf("/%d", p.Addr().BitLen())))
	}
	return out
}

// pattern returns the interface name or wildcard to use in iptables and ufw rules.
func (l link) pattern() string {
	if l.containers && strings.HasPrefix(l.name, "veth") {
		return "veth+"
	}
	return l.name
}

// words collects the parts of a command.
type words []string

// add appends formatted text if ok is true.
func (w *words) add(ok bool, format string, args ...any) {
	if ok {
		*w = append(*w, fmt.Sprintf(format, args...))
	}
}

func (w words) String() string { return strings.Join(w, " ") }

// nft formats the rule for nft(8).
func (e exception) nft() string {
	var w words
	if e.hostPorts.First != 0 { // matches the replies, too
		return fmt.Sprintf("meta l4proto %s ct original proto-dst %s ct status dnat accept", e.protocol, e.hostPorts.format("-"))
	}
	w.add(e.in.containers, "iifgroup %d", containerGroup)
	w.add(!e.in.containers && e.in.name != "", "iifname %q", e.in.name)
	w.add(e.out.containers, "oifgroup %d", containerGroup)
	w.add(!e.out.containers && e.out.name != "", "oifname %q", e.out.name)
	w.add(e.arp, "ether type arp")
	family := "ip"
	if e.ipv6() {
		family = "ip6"
	}
	w.add(len(e.src) > 0, "%s saddr %s", family, nftSetOf(e.src))
	w.add(len(e.dst) > 0, "%s daddr %s", family, nftSetOf(e.dst))
	w.add(e.bothProtocols, "meta l4proto { tcp, udp } th dport %s", e.translatedPorts().format("-"))
	w.add(e.port != 0 && !e.bothProtocols, "%s dport %s", e.protocol, e.translatedPorts().format("-"))
	w.add(e.established, "ct state established,related")
	return append(w, "accept").String()
}

func nftSetOf(list []netip.Prefix) string {
	text := strings.Join(addresses(list), ", ")
	if len(list) > 1 {
		return "{ " + text + " }"
	}
	return text
}

// iptables formats the rule for iptables(8).
func (e exception) iptables() string {
	var w words
	if e.hostPorts.First != 0 { // matches the replies, too
		return fmt.Sprintf("-p %s -m conntrack --ctstate DNAT --ctorigdstport %s -j ACCEPT", e.protocol, e.hostPorts.format(":"))
	}
	w.add(e.in.name != "", "-i %s", e.in.pattern())
	w.add(e.out.name != "", "-o %s", e.out.pattern())
	w.add(len(e.src) > 0, "-s %s", strings.Join(addresses(e.src), ","))
	w.add(len(e.dst) > 0, "-d %s", strings.Join(addresses(e.dst), ","))
	w.add(e.port != 0, "-p %s --dport %s", e.protocol, e.translatedPorts().format(":"))
	w.add(e.established, "-m conntrack --ctstate ESTABLISHED,RELATED")
	return append(w, "-j ACCEPT").String()
}

// translatedPorts returns the destination ports that the packets have in the forward hook.
func (e exception) translatedPorts() PortRange {
	if e.lastPort != 0 {
		return PortRange{First: e.port, Last: e.lastPort}
	}
	return PortRange{First: e.port, Last: e.port + max(e.hostPorts.Last, e.hostPorts.First) - e.hostPorts.First}
}

// PortRange is a range of ports. The zero value is empty.
type PortRange struct{ First, Last uint16 }

func (r PortRange) format(separator string) string {
	if r.Last <= r.First {
		return fmt.Sprint(r.First)
	}
	return fmt.Sprintf("%d%s%d", r.First, separator, r.Last)
}
