package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// ownHostName is the client's own node, unless a record has that name.
const ownHostName = "host." + Domain

// locality is where the zone is served. It follows from the settings, machines and networks.
type locality struct {
	settings Settings
	node     Machine // zero while it is not known
	// hostView is the network of the node's own programs: default, with access to all others.
	hostView Network
}

// locate derives z.local anew. The caller has locked z.
func (z *Zone) locate() {
	l := locality{settings: z.local.settings, hostView: Network{Name: ipam.DefaultNetwork}}
	for _, m := range z.machines {
		if m.Name == l.settings.Node {
			l.node = m
		}
	}
	for _, n := range z.networks {
		l.hostView.Sees = append(l.hostView.Sees, n.Name)
	}
	z.local = l
}

// clientNetwork returns the network whose names a client sees.
func (z *Zone) clientNetwork(client netip.Addr) Network {
	if client.IsValid() && client == z.local.settings.Listen {
		return z.local.hostView
	}
	return z.network(client)
}

func (z *Zone) isLaptop(client netip.Addr) bool {
	return slices.Contains(z.local.settings.Laptops, client)
}

// nodeAddrs returns the addresses of a name of a node, and whether full is one.
func (z *Zone) nodeAddrs(full string, client netip.Addr, own Network) ([]netip.Addr, bool) {
	if full == ownHostName && z.records[full] == nil {
		a := z.ownHostAddr(client, own)
		return []netip.Addr{a}, a.IsValid()
	}
	addrs := z.machineAddrs(full, client)
	if len(addrs) == 0 {
		return nil, false
	}
	for _, r := range z.records[full] {
		addrs = append(addrs, r.Addr)
	}
	return addrs, true
}

// machineAddrs returns the addresses of NODE.node for a client, and none for other names.
func (z *Zone) machineAddrs(full string, client netip.Addr) (addrs []netip.Addr) {
	name, ok := strings.CutSuffix(full, "."+machines+"."+Domain)
	if !ok {
		return nil
	}
	for _, m := range z.machines {
		if m.Name == name {
			addrs = append(addrs, z.reachableAddrs(m, client)...)
		}
	}
	return addrs
}

// nodeNameOf returns NODE.node for a node's subnet address, which belongs to no network.
func (z *Zone) nodeNameOf(a netip.Addr) (string, bool) {
	if z.hosts.has(a) {
		return "", false
	}
	for _, m := range z.machines {
		if m.Overlay == a {
			return m.Name + "." + machines + "." + Domain, true
		}
	}
	return "", false
}

// ownHostAddr returns a container's gateway: it has a route to that also beside another network.
func (z *Zone) ownHostAddr(client netip.Addr, own Network) netip.Addr {
	s := z.local.settings
	switch {
	case z.isLaptop(client) && z.local.node.Overlay.IsValid():
		return z.local.node.Overlay
	case own.Name != ipam.DefaultNetwork && s.NamedGateway.IsValid():
		return s.NamedGateway
	}
	return s.Listen
}

// reachableAddrs returns the addresses by which a client of this node reaches m, at most one of
// each family.
func (z *Zone) reachableAddrs(m Machine, client netip.Addr) []netip.Addr {
	self, at := z.local.node, m.At.Addr()
	sameLAN := m.LAN == self.LAN
	// A private address of another site may be a stranger's here.
	elsewhere := !sameLAN && (m.Hidden || self.Hidden && ipam.AllowPrivate.Contains(at))
	v4 := at
	switch {
	case m.Overlay.IsValid() && (elsewhere || z.isLaptop(client)): // a laptop routes only the cluster's range
		return []netip.Addr{m.Overlay}
	case sameLAN && m.Link.Is4(): // At may be a NAT's, which does not lead back inside
		v4 = m.Link
	case at.Is6() && m.Overlay.IsValid(): // containers may have no IPv6
		v4 = m.Overlay
	}
	if at.Is6() && v4 != at {
		return []netip.Addr{v4, at}
	}
	return []netip.Addr{v4}
}

// addressRecords returns the records of addrs that a query of a type asks for.
func addressRecords(owner string, kind uint16, addrs []netip.Addr) (rrs []dns.RR) {
	for _, a := range addrs {
		switch {
		case a.Is4() && (kind == dns.TypeA || kind == dns.TypeANY):
			rrs = append(rrs, &dns.A{Hdr: header(owner, dns.TypeA), A: a.AsSlice()})
		case a.Is6() && kind == dns.TypeAAAA:
			rrs = append(rrs, &dns.AAAA{Hdr: header(owner, dns.TypeAAAA), AAAA: a.AsSlice()})
		}
	}
	return rrs
}

// Settings say where the server is asked, and by whom.
type Settings struct {
	Listen netip.Addr `json:"listen"` // the containers' gateway
	// Port is where the host redirects port 53 of Listen; 0: it does not.
	Port    uint16         `json:"port,omitempty"`
	Clients []netip.Prefix `json:"clients"` // the node's own subnets
	Node    string         `json:"node"`    // the machine's name, for people
	// Laptops are the addresses of the laptops and phones that call this node.
	Laptops []netip.Addr `json:"laptops,omitempty"`
	// NamedGateway is the gateway of containers in other networks than default.
	NamedGateway netip.Addr `json:"namedGateway,omitzero"`
	// Forwarded are the subnets whose queries may go to the host's resolver: those of networks
	// that are not internal. It is nil if an agent of protocol 0 has written the settings.
	Forwarded []netip.Prefix `json:"forwarded"`
}
