package forwards

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// At a public port, a container counts as a visitor from the listener's public address, unless it reaches the port's
// target anyway.

// isPublic reports whether a port is open to clients without a private address.
func isPublic(f ipam.PortForward) bool { return !f.Private && !f.Address.IsLoopback() }

// InternetAddress returns the machine's public IPv4 address, or zero if it has none or the cluster does not know it.
func (m Machine) InternetAddress() netip.Addr {
	for _, a := range []netip.Addr{m.Public, m.Link} {
		if a.Is4() && candidates.Public(a) {
			return a
		}
	}
	return netip.Addr{}
}

// IsVisitor reports whether a container in the given networks counts as a visitor at a port.
func (d Directory) IsVisitor(f ipam.PortForward, networks []string) bool {
	insiders := d.insiders(f)
	return isPublic(f) && !slices.ContainsFunc(networks, func(name string) bool { return slices.Contains(insiders, name) })
}

// insiders returns the networks of a port's target, and the networks with a grant to all of its ports.
func (d Directory) insiders(f ipam.PortForward) []string {
	own := []string{f.Network}
	for _, c := range d.Containers(f) {
		for _, h := range d.Hosts {
			if keyOf(h) == keyOf(c.Host) && !slices.Contains(own, h.Network) {
				own = append(own, h.Network)
			}
		}
	}
	all := slices.Clone(own)
	for _, g := range d.Grants {
		coversProtocol := g.Protocol == 0 || g.Protocol == f.Protocol
		coversPorts := g.Port == 0 || g.Port == f.TargetPort && f.Count == 1
		if coversProtocol && coversPorts && slices.Contains(own, g.To) {
			all = append(all, g.From)
		}
	}
	return all
}

// planContainers returns the value of portforward.Listener.Containers.
func (p Planner) planContainers(f ipam.PortForward) *portforward.Containers {
	if !isPublic(f) || p.Networks == nil { // The Directory that an earlier release has saved lacks the networks.
		return nil
	}
	public := p.ByID(p.Self).InternetAddress()
	isListed := f.AllowFrom == "" || slices.ContainsFunc(f.AllowFrom.Prefixes(), func(listed netip.Prefix) bool { return listed.Contains(public) })
	containers, insiders := &portforward.Containers{AdmitsVisitors: public.IsValid() && isListed}, p.insiders(f)
	for _, network := range insiders {
		containers.Insiders = append(containers.Insiders, p.Networks[network]...)
	}
	if p.Endpoints != nil {
		for _, e := range p.Endpoints() { // A container of a connected network calls its host through Docker's interface.
			if a := e.ConnectedAddress; a.IsValid() && slices.Contains(insiders, e.Network) {
				containers.Insiders = append(containers.Insiders, netip.PrefixFrom(a, a.BitLen()))
			}
		}
	}
	slices.SortFunc(containers.Insiders, netip.Prefix.Compare)
	return containers
}

// addressesOf returns the value of Directory.Networks. The default network has the addresses of the cluster's range that
// no other network has.
func addressesOf(networks []ipam.Network) map[string][]netip.Prefix {
	addresses, named := map[string][]netip.Prefix{}, []netip.Prefix{}
	for _, n := range networks {
		if !n.First() {
			addresses[n.Name] = n.Prefixes()
			named = append(named, n.Prefixes()...)
		}
	}
	if i := slices.IndexFunc(networks, ipam.Network.First); i >= 0 {
		addresses[networks[i].Name] = portforward.Without(networks[i].Prefix, named)
	}
	return addresses
}
