// Package host reads the state of a network namespace for diagnosis. It evaluates nothing and changes nothing.
package host

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
)

// Snapshot is the state of one address family in a network namespace. What could not be read is nil.
// A snapshot is not safe for concurrent use.
type Snapshot struct {
	Family     int // unix.AF_INET or unix.AF_INET6
	Links      []nlx.Link
	Addrs      []nlx.Addr
	Tables     []nlx.TableRoute // the routes of all tables but local
	Rules      []nlx.PolicyRule
	Neighbours []netlink.Neigh
	FDB        []netlink.Neigh // of all bridges
	// Router answers the route lookups. It is the kernel, except in tests.
	Router Router

	// ReadFilters sets the remaining fields.
	Filters firewall.Ruleset
	// FiltersRead is true if Filters is complete. Otherwise, Filters.Doubts says what is missing.
	FiltersRead bool
	TC          map[string][]TCFilter // other programs' filters, by interface
	Xfrm        []XfrmPolicy
	Sysctls     Sysctls

	ns        int
	socket    *nlx.Conn
	index     *index
	lookupErr error
}

// Sysctls holds the settings of the whole namespace. Each link has its own settings.
type Sysctls struct {
	RPFilter        int  // net.ipv4.conf.all.rp_filter
	ForwardsIPv6    bool // net.ipv6.conf.all.forwarding
	BridgeNetfilter bool // net.bridge.bridge-nf-call-iptables
	// IgnoresRA has the interfaces with a global IPv6 address that ignore router advertisements, because they forward.
	IgnoresRA map[string]bool
}

// index makes the cost of a snapshot's accessors independent of the number of containers.
type index struct {
	linkByName  map[string]int // positions in Links
	linkByIndex map[int]int
	groups      map[string]uint32
	addrs       map[int][]netip.Prefix
	neighbours  map[neighbourKey]Neighbour
	ports       map[fdbKey]int
	routes      map[nlx.Query]Route // the lookups so far
}

type neighbourKey struct {
	link int
	addr netip.Addr
}

type fdbKey struct {
	bridge int
	mac    string
}

// indexed returns the index that Refresh has built. For a snapshot from another source, it builds one.
func (s *Snapshot) indexed() *index {
	if s.index != nil {
		return s.index
	}
	x := &index{
		linkByName: map[string]int{}, linkByIndex: map[int]int{}, groups: map[string]uint32{},
		addrs: map[int][]netip.Prefix{}, neighbours: map[neighbourKey]Neighbour{},
		ports: map[fdbKey]int{}, routes: map[nlx.Query]Route{},
	}
	for i, l := range s.Links {
		x.linkByName[l.Name], x.linkByIndex[l.Index], x.groups[l.Name] = i, i, l.Group
	}
	for _, a := range s.Addrs {
		x.addrs[a.Index] = append(x.addrs[a.Index], a.Prefix)
	}
	for _, n := range s.Neighbours {
		x.neighbours[neighbourKey{n.LinkIndex, nlx.IP(n.IP)}] = neighbourOf(n)
	}
	for _, e := range s.FDB {
		x.ports[fdbKey{e.MasterIndex, e.HardwareAddr.String()}] = e.LinkIndex
	}
	return x
}

// Link returns the interface with a name. If there is none, the result has only that name.
func (s *Snapshot) Link(name string) (l nlx.Link, exists bool) {
	if i, ok := s.indexed().linkByName[name]; ok {
		return s.Links[i], true
	}
	l.Name = name
	return l, false
}

// LinkName returns the name of the interface with an index, or "" for the index 0.
func (s *Snapshot) LinkName(index int) string {
	if i, ok := s.indexed().linkByIndex[index]; ok {
		return s.Links[i].Name
	}
	if index == 0 {
		return ""
	}
	return fmt.Sprintf("interface %d", index)
}

// Groups returns the group of each interface, for firewall.Packet. The caller must not change the map.
func (s *Snapshot) Groups() map[string]uint32 { return s.indexed().groups }

// AddrsOf returns the addresses of an interface.
func (s *Snapshot) AddrsOf(dev string) []netip.Prefix {
	l, _ := s.Link(dev)
	return s.indexed().addrs[l.Index]
}

// HasAddress reports whether an interface has an address.
func (s *Snapshot) HasAddress(dev string, addr netip.Addr) bool {
	return slices.ContainsFunc(s.AddrsOf(dev), func(p netip.Prefix) bool { return p.Addr() == addr })
}

// LinkWith returns the name of the interface that has an address, or "".
func (s *Snapshot) LinkWith(addr netip.Addr) string {
	for _, a := range s.Addrs {
		if a.Prefix.Addr() == addr {
			return s.LinkName(a.Index)
		}
	}
	return ""
}

// GlobalAddress returns a public address of one of the interfaces, and that interface. nil stands for all interfaces.
func (s *Snapshot) GlobalAddress(devs []string) (netip.Addr, string) {
	for _, a := range s.Addrs {
		addr, dev := a.Prefix.Addr(), s.LinkName(a.Index)
		isPublic := addr.IsGlobalUnicast() && !addr.IsPrivate()
		if isPublic && (devs == nil || slices.Contains(devs, dev)) {
			return addr, dev
		}
	}
	return netip.Addr{}, ""
}

// Forwards reports whether the namespace forwards the packets that arrive on an interface. known is false if the
// interface does not exist. In IPv6, the interface's own sysctl "forwarding" does not control this.
func (s *Snapshot) Forwards(dev string) (on, known bool) {
	l, known := s.Link(dev)
	if s.Family == unix.AF_INET6 {
		return s.Sysctls.ForwardsIPv6 || l.IPv6.ForceForwarding, known
	}
	return l.IPv4[nlx.ConfForwarding] != 0, known
}

// ForwardingOff reports whether an interface exists and does not forward.
func (s *Snapshot) ForwardingOff(dev string) bool {
	on, known := s.Forwards(dev)
	return known && !on
}

// StrictRPFilter reports whether the reverse path filter of an interface is in strict mode.
func (s *Snapshot) StrictRPFilter(dev string) bool {
	l, _ := s.Link(dev)
	return s.Family != unix.AF_INET6 && max(s.Sysctls.RPFilter, int(l.IPv4[nlx.ConfRPFilter])) == 1
}

// BridgePort returns the port to which a bridge sends the frames for a MAC address, or "" if its FDB has no entry.
func (s *Snapshot) BridgePort(bridge, mac string) string {
	l, exists := s.Link(bridge)
	if !exists {
		return ""
	}
	return s.LinkName(s.indexed().ports[fdbKey{l.Index, mac}])
}

// Defaults returns the default routes of the main table, sorted by metric.
func (s *Snapshot) Defaults() (out []nlx.TableRoute) {
	for _, r := range s.Tables {
		if r.Table == unix.RT_TABLE_MAIN && r.Default() {
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b nlx.TableRoute) int { return cmp.Compare(a.Metric, b.Metric) })
	return out
}

// DefaultLink returns the interface of the preferred default route, whose MTU new containers get. On other
// interfaces, such as a VPN, both ends have the smaller MTU, and the hosts tell the containers.
func (s *Snapshot) DefaultLink() (nlx.Link, bool) {
	if routes := s.Defaults(); len(routes) > 0 {
		return s.Link(s.LinkName(routes[0].Index))
	}
	return nlx.Link{}, false
}

// Neighbour is an entry of the neighbour table. The zero value stands for a missing entry.
type Neighbour struct {
	Exists    bool
	MAC       string // empty if the address is not resolved
	Failed    bool
	Permanent bool
}

func neighbourOf(n netlink.Neigh) Neighbour {
	out := Neighbour{
		Exists:    true,
		Failed:    n.State&(unix.NUD_FAILED|unix.NUD_INCOMPLETE) != 0,
		Permanent: n.State&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0,
	}
	if len(n.HardwareAddr) == 6 && !out.Failed {
		out.MAC = n.HardwareAddr.String()
	}
	return out
}

// Neighbour returns the neighbour entry for an address on an interface.
func (s *Snapshot) Neighbour(dev string, addr netip.Addr) Neighbour {
	l, _ := s.Link(dev)
	return s.indexed().neighbours[neighbourKey{l.Index, addr}]
}
