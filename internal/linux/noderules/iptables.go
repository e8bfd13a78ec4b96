package noderules

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// This file builds the iptables rules that accept Stellar's traffic on hosts where iptables drops packets by default.
// Accepting a packet in Stellar's own nftables table is not enough, because any other table can still drop it.
//
// The rules use the format of `iptables -S`. Package netsetup decides where to insert the jumps to their chains.

// Exception holds the iptables rules that exempt Stellar's traffic from being dropped by the host's policy or by
// Docker. Each field lists the rules of one chain.
type Exception struct {
	Forward []string // Accepts packets that the host forwards from or to containers.
	// Local holds the rules of layout.IptablesLocal, which accept packets to containers. The Forward rules jump to that chain for
	// packets from containers. Using two chains avoids a rule for every pair of networks.
	Local  []string
	DNS    []string // Accepts the queries of containers and WireGuard clients to their node's DNS server.
	Docker []string // Exempts marked packets from Docker's rules in the table filter.
	Raw    []string // Exempts the managed bridges from Docker's rules in the table raw.
}

// Iptables holds the facts about the host that are needed, together with a Node, to generate Stellar's iptables rules.
type Iptables struct {
	LinkPrefix string // It begins the names of the containers' host-side interfaces.
	Uplinks    []string
	// UplinksUnknown means that the host's uplinks have not been read yet. The generated rules then accept traffic
	// between containers and any interface.
	UplinksUnknown bool
	DNS            bool // The node runs a DNS server.
	DockerPresent  bool // The host has a Docker bridge.
}

// selector describes how an iptables rule matches a group of containers: by their interface, and optionally by their
// address range.
type selector struct {
	link  string       // The bridge, or a pattern for the host-side interfaces.
	addrs netip.Prefix // It is zero if the link is enough.
}

// from and to return the iptables options that match packets from and to the containers. The address and interface
// options are separate results, because iptables prints all addresses before any interface.
func (s selector) from() (addrs, link string) { return s.match("-s"), "-i " + s.link }
func (s selector) to() (addrs, link string)   { return s.match("-d"), "-o " + s.link }

func (s selector) match(option string) string {
	if !s.addrs.IsValid() {
		return ""
	}
	return option + " " + s.addrs.String() + " "
}

// Exception returns the rules that let n's IPv4 traffic through iptables, where the host's policy or Docker would
// otherwise drop it. It has no side effects.
func (ipt Iptables) Exception(n Node) Exception {
	selectors := ipt.selectors(n)
	e := ipt.acceptContainers(selectors, n.Tunnel, n.Subnet)
	var pools []netip.Prefix
	var bridges []string
	if n.Docker != nil {
		bridges = n.managedBridgePatterns()
		for _, bridge := range n.Docker.Bridges {
			pools = append(pools, bridge.Pool)
			e.Raw = append(e.Raw, "-d "+bridge.Pool.String()+" -j ACCEPT")
		}
	}
	acceptMarked := func(bridge string, mark int) {
		for _, option := range []string{"-i", "-o"} {
			e.Docker = append(e.Docker, fmt.Sprintf("%s %s -m mark --mark %#x/%#[3]x -j ACCEPT", option, bridge, mark))
		}
	}
	for _, bridge := range bridges {
		acceptMarked(bridge, layout.ApprovedMark)
		if !n.Forwards.Spec.Empty() {
			acceptMarked(bridge, layout.ForwardedMark)
		}
	}
	for _, bridge := range n.unmanagedDeliveryBridges() {
		acceptMarked(bridge, layout.ForwardedMark)
	}
	first := returnUnrelated(supernet(n.clusterPrefixes()...))
	for _, transit := range n.Forwards.Spec.Remotes() {
		first = append(first, "-d "+single(transit).String()+" -j ACCEPT", "-s "+single(transit).String()+" -j ACCEPT")
	}
	// With a network outside the cluster's range, the first rule may take Docker's addresses for the cluster's. With
	// br_netfilter, the traffic inside Docker's other networks would then pass all the following rules.
	if ipt.DockerPresent && len(n.outsideRange()) > 0 {
		for _, link := range []string{DockerBridgePrefix + "+", DockerDefaultBridge} {
			first = append(first, fmt.Sprintf("! -s %s ! -d %[1]s -i %s -o %[2]s -j RETURN", n.Range, link))
		}
	}
	for _, bridge := range bridges {
		// For Stellar's Docker bridges, the rules below are needed only for WireGuard clients. All other traffic on
		// those bridges is handled by Exception.Docker and by Docker's own rules.
		var managed selector
		if wide := supernet(pools...); wide.Bits() > 0 {
			managed.addrs = wide
		}
		clients := n.Subnet.String()
		first = append(first, managed.match("-s")+"! -d "+clients+" -i "+bridge+" -j RETURN", "! -s "+clients+" "+managed.match("-d")+"-o "+bridge+" -j RETURN")
	}
	e.Forward = append(first, e.Forward...)
	if ipt.DNS {
		e.DNS = acceptQueries(n.Host, selectors)
	}
	return e
}

// IPv6Exception returns the rules that let the containers' IPv6 traffic through ip6tables, even if the host drops
// forwarded packets by default. It has no side effects.
func (ipt Iptables) IPv6Exception(n Node, prefix ula.Prefix) Exception {
	selectors := ipt.selectors(n)
	for i, s := range selectors {
		selectors[i].addrs = prefix.Subnet(s.addrs)
	}
	e := ipt.acceptContainers(selectors, n.Tunnel, prefix.Subnet(n.Subnet))
	e.Forward = append(returnUnrelated(prefix.Subnet(anyAddress)), e.Forward...)
	return e
}

// returnUnrelated returns the rule with which a packet without a cluster address leaves the chain at once. cluster must
// contain all of the cluster's addresses. The rule names no interface, because each such test costs as much as several
// address comparisons, and because the source filter lets no container use another address.
func returnUnrelated(cluster netip.Prefix) []string {
	if cluster.Bits() <= 0 {
		return nil
	}
	return []string{fmt.Sprintf("! -s %s ! -d %[1]s -j RETURN", cluster)}
}

// selectors returns selectors that match the containers on routed links and on Stellar's bridge.
//
// Routed links are matched by address as well as by name, because other programs use similar link names. Matching the
// interface group instead would require an extra kernel module.
func (ipt Iptables) selectors(n Node) (selectors []selector) {
	link, outside := ipt.LinkPrefix+"+", n.outsideRange()
	if len(n.Networks.Named) > len(outside) {
		selectors = append(selectors, selector{link, n.Range})
	} else if n.routed() {
		selectors = append(selectors, selector{link, n.Subnet})
	}
	for _, p := range outside {
		selectors = append(selectors, selector{link, p})
	}
	if !n.routed() {
		selectors = append(selectors, selector{link: n.Bridge})
	}
	return selectors
}

// acceptContainers returns iptables rules that accept traffic between containers, and between containers and uplinks.
// The rules also accept relayed tunnel traffic and the traffic of WireGuard clients.
//
// These rules do not isolate networks from each other; isolateNetworks does that in nftables. Isolation has to tell
// published ports from direct connections, and an iptables rule that did so could not be saved and reloaded with
// nft(8).
func (ipt Iptables) acceptContainers(selectors []selector, tunnel string, subnet netip.Prefix) (e Exception) {
	for _, s := range selectors {
		src, in := s.from()
		dst, out := s.to()
		if ipt.UplinksUnknown {
			e.Forward = append(e.Forward, src+in+" -j ACCEPT", dst+out+" -j ACCEPT")
			continue
		}
		var viaUplinks []string
		for _, uplink := range slices.Compact(slices.Sorted(slices.Values(ipt.Uplinks))) {
			viaUplinks = append(viaUplinks, src+in+" -o "+uplink+" -j ACCEPT", dst+"-i "+uplink+" "+out+" -j ACCEPT")
		}
		if len(selectors) == 1 {
			e.Forward = append([]string{src + dst + in + " " + out + " -j ACCEPT"}, viaUplinks...)
			continue
		}
		e.Forward = append(append(e.Forward, viaUplinks...), src+in+" -j "+layout.IptablesLocal)
		e.Local = append(e.Local, dst+out+" -j ACCEPT")
	}
	if tunnel != "" && !ipt.UplinksUnknown {
		clients := subnet.String()
		e.Forward = append(e.Forward, "-i "+tunnel+" -o "+tunnel+" -j ACCEPT", "-s "+clients+" -i "+tunnel+" -j ACCEPT", "-d "+clients+" -o "+tunnel+" -j ACCEPT")
	}
	return e
}

func acceptQueries(h Host, selectors []selector) (list []string) {
	if h.Tunnel != "" { // WireGuard admits this node's subnet as a source only from the node's clients.
		selectors = append(selectors, selector{h.Tunnel, h.Subnet})
	}
	for _, s := range selectors {
		src, in := s.from()
		for _, protocol := range []string{"udp", "tcp"} {
			for _, port := range h.dnsInputPorts() {
				list = append(list, fmt.Sprintf("%s-d %s/32 %s -p %s -m %[4]s --dport %d -j ACCEPT", src, h.Gateway, in, protocol, port))
			}
		}
	}
	return list
}
