package netsetup

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/nlx"
)

// planWays returns the interfaces by which containers' packets leave the host and come
// in, sorted: the uplinks, and what else has an address and is no bridge of guests, such
// as another network card or a VPN. Whoever makes a bridge for his own containers or
// virtual machines decides who reaches them. Pure.
func planWays(links []nlx.Link, addrs []nlx.Addr, uplinks []string) []string {
	var out []string
	for _, l := range links {
		addressed := slices.ContainsFunc(addrs, func(a nlx.Addr) bool { return a.Index == l.Index })
		toGuests := l.Kind == "bridge" && !slices.ContainsFunc(links, func(p nlx.Link) bool {
			return p.MasterIndex == l.Index && p.Kind != "veth" && p.Kind != "tuntap"
		})
		switch {
		case l.Index == loIndex || l.Group == linkGroup:
		case slices.Contains(uplinks, l.Name) || addressed && !toGuests:
			out = append(out, l.Name)
		}
	}
	slices.Sort(out)
	return out
}

// syncWays looks for the ways, which are what a FORWARD chain that drops must let our
// packets pass to.
func (n *Network) syncWays() error {
	c, err := n.conn()
	if err != nil {
		return err
	}
	defer n.release(c)
	uplinks, err := n.uplinks(c)
	if err != nil {
		return err
	}
	links, err := c.LinkList()
	if err != nil {
		return err
	}
	addrs, err := c.Addrs()
	if err != nil {
		return err
	}
	ways := planWays(links, addrs, uplinks)
	n.ways.Store(&ways)
	return nil
}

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

// accept returns rules for packets from our links to each way and back, and between our
// links, and what the tunnel needs. Before anybody has looked for the ways, all are meant.
func (n *Network) accept(sides []side, networks *realms) (rules []string) {
	ways := n.ways.Load()
	for _, s := range sides {
		src, in := s.from()
		dst, out := s.to()
		if ways == nil {
			rules = append(rules, src+in+" -j ACCEPT", dst+out+" -j ACCEPT")
			continue
		}
		for _, other := range sides {
			if s == other || networks.joins(s.networks, other.networks) {
				dst, out := other.to()
				rules = append(rules, src+dst+in+" "+out+" -j ACCEPT")
			}
		}
		for _, w := range *ways {
			rules = append(rules, src+in+" -o "+w+" -j ACCEPT", dst+"-i "+w+" "+out+" -j ACCEPT")
		}
	}
	if ways == nil {
		return rules
	}
	if t := n.cfg.Tunnel; t != "" { // the relay's part, and clients'
		subnet := n.cfg.Subnet.String()
		rules = append(rules, "-i "+t+" -o "+t+" -j ACCEPT", "-s "+subnet+" -i "+t+" -j ACCEPT", "-d "+subnet+" -o "+t+" -j ACCEPT")
	}
	return rules
}

// forwarding: somebody has switched it on or off for an interface that is not ours.
func (w *watch) forwarding(body []byte) {
	index, forwarding := nlx.ParseNetconf(body)
	if _, ours := w.n.table.at(index); forwarding && !ours {
		w.note(func(s *news) { s.uplinks = true })
	}
}
