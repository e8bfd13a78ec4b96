// Package fakehost builds snapshots of network namespaces for the tests of diagnosis, and answers their route lookups.
// Its methods panic on a wrong argument.
package fakehost

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// Namespace edits a snapshot as ip(8) would edit the kernel's state.
type Namespace struct{ *host.Snapshot }

// New returns an empty IPv4 namespace.
func New() Namespace {
	n := Of(&host.Snapshot{Family: unix.AF_INET, FiltersRead: true})
	n.AddRule(32766, unix.RT_TABLE_MAIN)
	return n
}

// Of returns the editor of a snapshot, and makes it the snapshot's router.
func Of(s *host.Snapshot) Namespace {
	s.Router = Namespace{s}
	return Namespace{s}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// AddLink adds an interface that is up and forwards, with its addresses and their routes.
func (n Namespace) AddLink(name, kind, mac string, addrs ...string) {
	l := nlx.Link{Kind: kind, Forwarding: true}
	l.Name, l.Index, l.MTU, l.Flags = name, 1, 1500, net.FlagUp|net.FlagRunning
	if len(n.Links) > 0 {
		l.Index = n.Links[len(n.Links)-1].Index + 1
	}
	l.HardwareAddr, l.IPv4[nlx.ConfForwarding] = must(net.ParseMAC(mac)), 1
	n.Links = append(n.Links, l)
	for _, a := range addrs {
		p := netip.MustParsePrefix(a)
		n.Addrs = append(n.Addrs, nlx.Addr{Index: l.Index, Prefix: p})
		if !p.IsSingleIP() {
			n.AddRoute(p.Masked().String() + " dev " + name)
		}
	}
}

// Dev returns an interface for editing.
func (n Namespace) Dev(name string) *nlx.Link {
	return &n.Links[slices.IndexFunc(n.Links, func(l nlx.Link) bool { return l.Name == name })]
}

// SetMAC changes the MAC address of an interface.
func (n Namespace) SetMAC(name, mac string) { n.Dev(name).HardwareAddr = must(net.ParseMAC(mac)) }

// SetMaster makes an interface a port of a bridge.
func (n Namespace) SetMaster(name, bridge string) { n.Dev(name).MasterIndex = n.Dev(bridge).Index }

// SetDown sets an interface down, which removes its routes and neighbour entries.
func (n Namespace) SetDown(name string) {
	l := n.Dev(name)
	l.Flags = 0
	n.Tables = slices.DeleteFunc(n.Tables, func(r nlx.TableRoute) bool { return r.Index == l.Index })
	n.Neighbours = slices.DeleteFunc(n.Neighbours, func(e netlink.Neigh) bool { return e.LinkIndex == l.Index })
}

// LoseCarrier takes the carrier from an interface.
func (n Namespace) LoseCarrier(name string) { n.Dev(name).Flags &^= net.FlagRunning }

// FlushAddrs removes the addresses of an interface, and so its routes.
func (n Namespace) FlushAddrs(name string) {
	index := n.Dev(name).Index
	n.Addrs = slices.DeleteFunc(n.Addrs, func(a nlx.Addr) bool { return a.Index == index })
	n.Tables = slices.DeleteFunc(n.Tables, func(r nlx.TableRoute) bool { return r.Index == index })
}

// DelLink removes an interface.
func (n Namespace) DelLink(name string) {
	n.FlushAddrs(name)
	index := n.Dev(name).Index
	n.Links = slices.DeleteFunc(n.Links, func(l nlx.Link) bool { return l.Index == index })
	n.FDB = slices.DeleteFunc(n.FDB, func(e netlink.Neigh) bool { return e.LinkIndex == index })
	for i := range n.Links {
		if n.Links[i].MasterIndex == index {
			n.Links[i].MasterIndex = 0
		}
	}
}

// AddRoute adds a route such as "10.0.0.0/8 via 192.0.2.1 dev eth0 table 7 metric 5 proto stellar", or "10.0.0.0/8
// type blackhole".
func (n Namespace) AddRoute(text string) {
	words := strings.Fields(text)
	r := nlx.TableRoute{Dst: netip.MustParsePrefix(words[0]), Type: unix.RTN_UNICAST, Table: unix.RT_TABLE_MAIN}
	for option := range slices.Chunk(words[1:], 2) {
		switch value := option[1]; option[0] {
		case "via":
			r.Via, r.Routed = netip.MustParseAddr(value), true
		case "dev":
			r.Index = n.Dev(value).Index
		case "table":
			r.Table = uint32(must(strconv.Atoi(value)))
		case "metric":
			r.Metric = uint32(must(strconv.Atoi(value)))
		case "proto":
			r.Protocol = routes.Protocol
		case "type":
			r.Type = map[string]uint8{"blackhole": unix.RTN_BLACKHOLE, "unreachable": unix.RTN_UNREACHABLE}[value]
		default:
			panic("unknown option in " + text)
		}
	}
	n.Tables = append(n.Tables, r)
}

// DelRoute removes the routes to a prefix.
func (n Namespace) DelRoute(dst string) {
	n.Tables = slices.DeleteFunc(n.Tables, func(r nlx.TableRoute) bool { return r.Dst.String() == dst })
}

// ReplaceRoute is like AddRoute, but first removes the routes to the same prefix.
func (n Namespace) ReplaceRoute(text string) {
	n.DelRoute(strings.Fields(text)[0])
	n.AddRoute(text)
}

// AddRule adds a policy rule that looks up a table for all packets.
func (n Namespace) AddRule(priority, table uint32) { n.AddRuleFrom(priority, "", table) }

// AddRuleFrom adds a policy rule that looks up a table for the packets from a prefix.
func (n Namespace) AddRuleFrom(priority uint32, src string, table uint32) {
	rule := nlx.PolicyRule{Priority: priority, Table: table, Lookup: true, Always: src == ""}
	if src != "" {
		rule.Src = netip.MustParsePrefix(src)
	}
	n.Rules = append(n.Rules, rule)
	slices.SortFunc(n.Rules, func(a, b nlx.PolicyRule) int { return cmp.Compare(a.Priority, b.Priority) })
}

// SetNeighbour replaces the neighbour entry for an address. state is a constant such as unix.NUD_PERMANENT.
func (n Namespace) SetNeighbour(dev, addr, mac string, state int) {
	n.DelNeighbour(addr)
	n.Neighbours = append(n.Neighbours, netlink.Neigh{
		LinkIndex: n.Dev(dev).Index, IP: net.ParseIP(addr), HardwareAddr: must(net.ParseMAC(mac)), State: state,
	})
}

// DelNeighbour removes the neighbour entry for an address.
func (n Namespace) DelNeighbour(addr string) {
	n.Neighbours = slices.DeleteFunc(n.Neighbours, func(e netlink.Neigh) bool { return e.IP.String() == addr })
}

// SetFDB makes the bridge of a port send the frames for a MAC address to that port.
func (n Namespace) SetFDB(mac, port string) {
	l := n.Dev(port)
	n.FDB = slices.DeleteFunc(n.FDB, func(e netlink.Neigh) bool { return e.HardwareAddr.String() == mac })
	n.FDB = append(n.FDB, netlink.Neigh{
		MasterIndex: l.MasterIndex, LinkIndex: l.Index, HardwareAddr: must(net.ParseMAC(mac)), State: unix.NUD_NOARP,
	})
}

// LookupRoute implements host.Router. It knows policy rules, forwarding and the strict reverse path filter.
func (n Namespace) LookupRoute(q nlx.Query) (nlx.Lookup, error) {
	answer, in := n.lookup(q.Src, q.Dst), n.LinkName(q.In)
	switch {
	case q.In == 0 || answer.Err != nil:
	case answer.Type != unix.RTN_LOCAL && n.ForwardingOff(in):
		answer = nlx.Lookup{Err: unix.EHOSTUNREACH}
	case n.StrictRPFilter(in) && n.lookup(q.Dst, q.Src).Index != q.In:
		answer = nlx.Lookup{Err: unix.EXDEV}
	}
	return answer, nil
}

func (n Namespace) lookup(src, dst netip.Addr) nlx.Lookup {
	if dev := n.LinkWith(dst); dev != "" {
		own := netip.PrefixFrom(dst, dst.BitLen())
		return nlx.Lookup{Dst: own, Index: n.Dev(dev).Index, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL}
	}
	for _, rule := range n.Rules {
		if !rule.Always && !rule.Src.Contains(src) {
			continue
		}
		var best nlx.TableRoute
		for _, r := range n.Tables {
			isBetter := cmp.Or(cmp.Compare(r.Dst.Bits(), best.Dst.Bits()), cmp.Compare(best.Metric, r.Metric)) > 0
			if r.Table == rule.Table && r.Dst.Contains(dst) && isBetter {
				best = r
			}
		}
		switch best.Type {
		case unix.RTN_UNICAST:
			return nlx.Lookup{Route: best.Route, Table: best.Table}
		case unix.RTN_BLACKHOLE:
			return nlx.Lookup{Err: unix.EINVAL}
		case unix.RTN_UNREACHABLE:
			return nlx.Lookup{Err: unix.EHOSTUNREACH}
		}
	}
	return nlx.Lookup{Err: unix.ENETUNREACH}
}
