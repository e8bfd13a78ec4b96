package zone

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// OwnHostName resolves to the node on which the client runs, unless a static record has that name.
const OwnHostName = "host." + Domain

// locality describes the node that serves the zone. It is derived from the zone's settings, machines and networks.
type locality struct {
	settings Settings
	node     Machine // zero until the zone contains this node
	// hostView is the network used for queries from the host itself. It is the default network, with access to all other networks.
	hostView Network
}

// locate recomputes z.local. The caller has locked z.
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

// self returns the ID of the node that serves the zone, or "" while it is unknown. The caller has locked z.
func (z *Zone) self() ipam.NodeID { return cmp.Or(z.local.node.ID, z.containers.Node) }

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

// nodeAddrs resolves a fully qualified node name, including OwnHostName. It returns false if the name does not refer to a node.
func (z *Zone) nodeAddrs(full string, client netip.Addr, own Network) ([]netip.Addr, bool) {
	if full == OwnHostName && z.records[full] == nil {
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

// machineAddrs resolves a name of the form NODE.node.stellar.internal for a client. It returns nil for other names.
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

// nodeNameOf returns the DNS name of the node whose overlay address is a. It returns false if a container has that address.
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

// ownHostAddr returns the address at which a client reaches this node. For a container that is the gateway of its way out.
func (z *Zone) ownHostAddr(client netip.Addr, own Network) netip.Addr {
	s := z.local.settings
	switch beside := z.hosts.get(client).HostAddr; {
	case beside.IsValid():
		return beside
	case z.isLaptop(client) && z.local.node.Overlay.IsValid():
		return z.local.node.Overlay
	case own.Name != ipam.DefaultNetwork && s.NamedGateway.IsValid():
		return s.NamedGateway
	}
	return s.Listen
}

// OwnNodeRecords answers a question with the addresses at which a client reaches this node, whatever the queried name.
func (z *Zone) OwnNodeRecords(q dns.Question, client netip.Addr) []dns.RR {
	z.mu.RLock()
	defer z.mu.RUnlock()
	addrs := z.machineAddrs(machineName(z.local.node.Name), client)
	if len(addrs) == 0 || addrs[0].IsLoopback() { // The agent of a single machine may listen only on loopback.
		addrs = []netip.Addr{z.ownHostAddr(client, z.clientNetwork(client))}
	}
	return addressRecords(q.Name, q.Qtype, addrs)
}

// reachableAddrs returns the addresses by which a client of this node reaches m, at most one of
// each family.
func (z *Zone) reachableAddrs(m Machine, client netip.Addr) []netip.Addr {
	self, at := z.local.node, m.At.Addr()
	sameLAN := m.LAN == self.LAN
	// Avoid the private address of a machine at another site, because an unrelated local device may have the same address.
	mayCollide := self.Hidden && ipam.AllowPrivate.Contains(at)
	elsewhere := !sameLAN && (m.Hidden || mayCollide)
	v4 := at
	switch {
	case m.Overlay.IsValid() && m.NoPlainPath: // Packets to any other address of m would bypass the tunnel.
		return []netip.Addr{m.Overlay}
	case m.Overlay.IsValid() && (elsewhere || z.isLaptop(client)): // a laptop routes only the cluster's range
		return []netip.Addr{m.Overlay}
	case sameLAN && m.Link.Is4(): // m.At may be the address of a NAT router without hairpinning.
		v4 = m.Link
	case at.Is6() && m.Overlay.IsValid(): // containers may have no IPv6
		v4 = m.Overlay
	}
	if at.Is6() && v4 != at {
		return []netip.Addr{v4, at}
	}
	return []netip.Addr{v4}
}

// addressRecords converts addrs to A or AAAA records, and keeps the records that match the query type.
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

// RecordAddr returns the address of an A or AAAA record, and the zero address for any other record.
func RecordAddr(rr dns.RR) (addr netip.Addr) {
	switch record := rr.(type) {
	case *dns.A:
		addr, _ = netip.AddrFromSlice(record.A)
	case *dns.AAAA:
		addr, _ = netip.AddrFromSlice(record.AAAA)
	}
	return addr.Unmap()
}

// Settings configure where the DNS server listens and which clients it serves.
type Settings struct {
	Listen netip.Addr `json:"listen"` // the containers' gateway
	// Port is the port to which the host redirects queries for port 53 of Listen. It is 0 if there is no redirection.
	Port    uint16         `json:"port,omitempty"`
	Clients []netip.Prefix `json:"clients"` // the node's own subnets
	Node    string         `json:"node"`    // this machine's name
	// Laptops are the addresses of the laptops and phones that connect to the cluster through this node.
	Laptops []netip.Addr `json:"laptops,omitempty"`
	// NamedGateway is the gateway of containers in named networks.
	NamedGateway netip.Addr `json:"namedGateway,omitzero"`
	// Forwarded lists the client subnets that may resolve external names through the host's resolver. Subnets of
	// internal networks are left out. The field is nil in a zone that an earlier release has saved.
	Forwarded []netip.Prefix `json:"forwarded"`
}
