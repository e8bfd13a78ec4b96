package netsetup

import (
	"net/netip"

	"stellar.io/stellar/internal/uplinks"
)

// side is what iptables tells some of our endpoints by.
type side struct {
	link     string       // their host's ends, or the bridge
	addrs    netip.Prefix // theirs; zero: the link is enough
	networks netip.Prefix // has the prefixes of their networks
}

// from and to are written as iptables lists them: addresses before interfaces.
func (s side) from() (addrs, link string) { return s.match("-s"), "-i " + s.link }
func (s side) to() (addrs, link string)   { return s.match("-d"), "-o " + s.link }

func (s side) match(option string) string {
	if !s.addrs.IsValid() {
		return ""
	}
	return option + " " + s.addrs.String() + " "
}

// accepting are the rules of our chain for iptables, as iptables lists them.
func (n *Network) accepting() []string { return n.accept(n.layout.sides(), n.realms.Load()) }

// accept returns rules for packets from our links to each uplink and back, and between our
// links, and what the tunnel needs. Until the uplinks are known, all interfaces are meant.
func (n *Network) accept(sides []side, networks *realms) (rules []string) {
	host := n.observed.Load()
	for _, s := range sides {
		src, in := s.from()
		dst, out := s.to()
		if host == nil {
			rules = append(rules, src+in+" -j ACCEPT", dst+out+" -j ACCEPT")
			continue
		}
		for _, other := range sides {
			if s == other || networks.joins(s.networks, other.networks) {
				dst, out := other.to()
				rules = append(rules, src+dst+in+" "+out+" -j ACCEPT")
			}
		}
		for _, w := range uplinks.Names(host.uplinks) {
			rules = append(rules, src+in+" -o "+w+" -j ACCEPT", dst+"-i "+w+" "+out+" -j ACCEPT")
		}
	}
	if host == nil {
		return rules
	}
	if t := n.cfg.Tunnel; t != "" { // the relay's part, and clients'
		subnet := n.cfg.Subnet.String()
		rules = append(rules, "-i "+t+" -o "+t+" -j ACCEPT", "-s "+subnet+" -i "+t+" -j ACCEPT", "-d "+subnet+" -o "+t+" -j ACCEPT")
	}
	return rules
}
