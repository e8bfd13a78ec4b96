package noderules

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/ula"
)

// An accept in Stellar's table does not outweigh a drop in another table. So a host whose iptables rules drop by default
// needs an exception in iptables itself. This file has its rules, in the format of `iptables -S`. Package netsetup
// finds the place for the jumps to them.

// LocalChain is the iptables chain for Exception.Local.
const LocalChain = "STELLAR-LOCAL"

// Exception holds the rules of Stellar's chains in iptables.
type Exception struct {
	Forward []string // Accepts packets that the host forwards from or to containers.
	// Local accepts packets to containers. Forward sends the packets from containers there, so that the
	// number of rules is linear in the number of networks.
	Local  []string
	DNS    []string // Accepts the queries of containers and WireGuard clients to their node's DNS server.
	Docker []string // Exempts marked packets from Docker's rules in the table filter.
	Raw    []string // Exempts the managed bridges from Docker's rules in the table raw.
}

// Iptables describes what the exception depends on, besides the Node.
type Iptables struct {
	LinkPrefix string // It begins the names of the containers' host-side interfaces.
	Uplinks    []string
	// UplinksUnknown makes the exception accept packets from and to any interface.
	UplinksUnknown bool
	DNS            bool // The node runs a DNS server.
	DockerPresent  bool // The host has a Docker bridge.
}

// selector identifies some containers in an iptables rule.
type selector struct {
	link  string       // The bridge, or a pattern for the host-side interfaces.
	addrs netip.Prefix // It is zero if the link is enough.
}

// from and to return the address and the interface separately, because iptables lists all addresses first.
func (s selector) from() (addrs, link string) { return s.match("-s"), "-i " + s.link }
func (s selector) to() (addrs, link string)   { return s.match("-d"), "-o " + s.link }

func (s selector) match(option string) string {
	if !s.addrs.IsValid() {
		return ""
	}
	return option + " " + s.addrs.String() + " "
}

// Exception returns the rules for iptables. It is pure.
func (ipt Iptables) Exception(n Node) Exception {
	selectors := ipt.selectors(n)
	e := ipt.acceptContainers(selectors, n.Tunnel, n.Subnet)
	var pools []netip.Prefix
	if n.Docker != nil {
		for _, bridge := range n.Docker.Bridges {
			pools = append(pools, bridge.Pool)
			e.Raw = append(e.Raw, "-d "+bridge.Pool.String()+" -j ACCEPT")
		}
	}
	hasBridges, bridges := len(e.Raw) > 0, ManagedBridgePrefix+"+"
	acceptMarked := func(bridge string, mark int) {
		for _, option := range []string{"-i", "-o"} {
			e.Docker = append(e.Docker, fmt.Sprintf("%s %s -m mark --mark %#x/%#[3]x -j ACCEPT", option, bridge, mark))
		}
	}
	if hasBridges {
		acceptMarked(bridges, approvedMark)
	}
	if hasBridges && !n.Forwards.Spec.Empty() {
		acceptMarked(bridges, forwardedMark)
	}
	for _, bridge := range n.Forwards.Spec.OtherBridges(ManagedBridgePrefix) {
		acceptMarked(bridge, forwardedMark)
	}
	var first []string
	for _, transit := range n.Forwards.Spec.Remotes() {
		first = append(first, "-d "+single(transit).String()+" -j ACCEPT", "-s "+single(transit).String()+" -j ACCEPT")
	}
	if ipt.DockerPresent { // With br_netfilter, the traffic inside Docker's other networks would pass all the following rules.
		for _, link := range []string{DockerBridgePrefix + "+", DockerDefaultBridge} {
			first = append(first, fmt.Sprintf("! -s %s ! -d %[1]s -i %s -o %[2]s -j RETURN", n.Range, link))
		}
	}
	if hasBridges {
		// Exception.Docker and Docker's rules decide about the packets of managed bridges. Only the
		// packets of WireGuard clients still need the following rules.
		var managed selector
		if wide := supernet(pools...); wide.Bits() > 0 {
			managed.addrs = wide
		}
		clients := n.Subnet.String()
		first = append(first, managed.match("-s")+"! -d "+clients+" -i "+bridges+" -j RETURN", "! -s "+clients+" "+managed.match("-d")+"-o "+bridges+" -j RETURN")
	}
	e.Forward = append(first, e.Forward...)
	if ipt.DNS {
		e.DNS = acceptQueries(n.Host, selectors)
	}
	return e
}

// IPv6Exception returns the rules for ip6tables. It is pure.
func (ipt Iptables) IPv6Exception(n Node, prefix ula.Prefix) Exception {
	selectors := ipt.selectors(n)
	for i, s := range selectors {
		selectors[i].addrs = prefix.Subnet(s.addrs)
	}
	return ipt.acceptContainers(selectors, n.Tunnel, prefix.Subnet(n.Subnet))
}

// selectors covers the routed links and the bridge. Routed links are also matched by address, because other programs'
// links have similar names, and iptables needs another kernel module to match an interface group.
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

// acceptContainers accepts packets between containers, between containers and uplinks, and those of the tunnel's relay and clients.
//
// It leaves packets between two networks to isolateNetworks. iptables could tell a published port from a direct
// connection only with a match that nft(8) cannot save and load again.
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
		e.Forward = append(append(e.Forward, viaUplinks...), src+in+" -j "+LocalChain)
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
