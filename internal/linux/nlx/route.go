package nlx

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Route is a route as a comparable value, which netlink.Route is not.
type Route struct {
	Dst      netip.Prefix
	TOS      uint8
	Metric   uint32
	Type     uint8 // unix.RTN_UNICAST, unix.RTN_UNREACHABLE, …
	Scope    uint8
	Protocol uint8
	Via      netip.Addr // zero: on link
	Index    int        // outgoing interface, 0: none; of several next hops, the first
	Src      netip.Addr // preferred source; zero: the kernel's choice
	MTU      uint32     // 0: the interface's
	// Extended: the route has attributes without a field here, such as several next hops,
	// the onlink flag, other metrics than the MTU, or a gateway of the other family.
	Extended bool
	// Routed: at least one next hop has a gateway, of either address family.
	Routed bool
	// LinkDown: the interface has no carrier.
	LinkDown bool
}

// Default reports whether r is a unicast default route.
func (r Route) Default() bool { return r.Dst.Bits() == 0 && r.Type == unix.RTN_UNICAST }

// Netlink returns r for RouteAdd, RouteReplace and RouteDel. An extended route can only be
// deleted, whatever its next hops are.
func (r Route) Netlink() *netlink.Route {
	out := &netlink.Route{
		Dst: IPNet(r.Dst), Tos: int(r.TOS), Priority: int(r.Metric), Type: int(r.Type), Scope: netlink.Scope(r.Scope),
		Protocol: netlink.RouteProtocol(r.Protocol), Src: r.Src.AsSlice(), MTU: int(r.MTU),
	}
	if !r.Extended {
		out.Gw, out.LinkIndex = r.Via.AsSlice(), r.Index
	}
	return out
}

func routeOf(in netlink.Route) Route {
	r := Route{
		Dst: Prefix(in.Dst), TOS: uint8(in.Tos), Metric: uint32(in.Priority), Type: uint8(in.Type), Scope: uint8(in.Scope),
		Protocol: uint8(in.Protocol), Via: IP(in.Gw), Index: in.LinkIndex, Src: IP(in.Src), MTU: uint32(in.MTU),
		Routed: in.Gw != nil || in.Via != nil, LinkDown: in.Flags&unix.RTNH_F_LINKDOWN != 0,
	}
	for i, hop := range in.MultiPath {
		if i == 0 {
			r.Via, r.Index = IP(hop.Gw), hop.LinkIndex
		}
		r.Routed = r.Routed || hop.Gw != nil || hop.Via != nil
	}
	plain := netlink.Route{
		Dst: in.Dst, Tos: in.Tos, Priority: in.Priority, Type: in.Type, Scope: in.Scope, Protocol: in.Protocol, Gw: in.Gw,
		LinkIndex: in.LinkIndex, Src: in.Src, MTU: in.MTU, Family: in.Family, Table: in.Table, Flags: in.Flags &^ unix.RTNH_F_ONLINK,
	}
	r.Extended = !reflect.DeepEqual(in, plain)
	return r.normalized()
}

// normalized drops the interface of an IPv6 route that rejects packets: the kernel reports lo,
// and none for IPv4.
func (r Route) normalized() Route {
	if r.Dst.Addr().Is6() && r.Type != unix.RTN_UNICAST && r.Index == 1 {
		r.Index = 0
	}
	return r
}

// RouteAdd, RouteReplace and RouteDel are the Handle's calls, which on a 32-bit machine drop a
// metric of 2^31 or more: it is a negative Priority there. Such a route must have no next hop.
func (c *Conn) RouteAdd(r *netlink.Route) error {
	return c.changeRoute(c.Handle.RouteAdd, unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, r)
}

func (c *Conn) RouteReplace(r *netlink.Route) error {
	return c.changeRoute(c.Handle.RouteReplace, unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, r)
}

func (c *Conn) RouteDel(r *netlink.Route) error {
	return c.changeRoute(c.Handle.RouteDel, unix.RTM_DELROUTE, 0, r)
}

func (c *Conn) changeRoute(typed func(*netlink.Route) error, typ, flags int, r *netlink.Route) error {
	if r.Priority >= 0 {
		return typed(r)
	}
	dst, msg := Prefix(r.Dst), nl.NewRtMsg()
	msg.Family, msg.Dst_len, msg.Tos = family(dst.Addr()), uint8(dst.Bits()), uint8(r.Tos)
	msg.Protocol, msg.Scope, msg.Type = uint8(r.Protocol), uint8(r.Scope), uint8(r.Type)
	return c.change(typ, flags, msg, nl.NewRtAttr(unix.RTA_DST, dst.Addr().AsSlice()), nl.NewRtAttr(unix.RTA_PRIORITY, nl.Uint32Attr(uint32(r.Priority))))
}

// RouteTable returns the IPv4 routes of a table in the kernel's order: of several with one
// destination, TOS and metric, the first is in use. unix.RT_TABLE_UNSPEC is all tables.
func (c *Conn) RouteTable(table int) ([]netlink.Route, error) {
	return c.routeTable(unix.AF_INET, table)
}

func (c *Conn) routeTable(family, table int) ([]netlink.Route, error) {
	// With strict checking the kernel skips the other tables, which may hold a million
	// routes. It cannot stay on: the library's NeighList and RuleList fail with it.
	if err := c.SetStrictCheck(true); err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	list, err := Dump(func() ([]netlink.Route, error) {
		return c.RouteListFiltered(family, &netlink.Route{Table: table}, netlink.RT_FILTER_TABLE)
	})
	if errors.Is(err, unix.ENOENT) {
		err = nil // the kernel creates a table with its first route
	}
	if err = errors.Join(err, c.SetStrictCheck(false)); err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return list, nil
}

// Routes returns the main table as RouteTable does.
func (c *Conn) Routes() ([]Route, error) { return c.FamilyRoutes(unix.AF_INET) }

// FamilyRoutes is Routes for unix.AF_INET or unix.AF_INET6. An IPv6 route that was added with
// metric 0 has 1024.
func (c *Conn) FamilyRoutes(family int) ([]Route, error) {
	list, err := c.tableRoutes(family, unix.RT_TABLE_MAIN)
	var routes []Route
	for _, r := range list {
		routes = append(routes, r.Route)
	}
	return routes, err
}

// TableRoute is a route of any table.
type TableRoute struct {
	Route
	Table uint32
}

// AllRoutes returns the IPv4 routes of all tables but local.
func (c *Conn) AllRoutes() ([]TableRoute, error) { return c.FamilyAllRoutes(unix.AF_INET) }

// FamilyAllRoutes is AllRoutes for unix.AF_INET or unix.AF_INET6.
func (c *Conn) FamilyAllRoutes(family int) ([]TableRoute, error) {
	list, err := c.tableRoutes(family, unix.RT_TABLE_UNSPEC)
	return slices.DeleteFunc(list, func(r TableRoute) bool { return r.Table == unix.RT_TABLE_LOCAL }), err
}

// tableRoutes is routeTable with each route once. The kernel resumes a long IPv6 dump by counting
// routes, and repeats some if others were added meanwhile. It does not mark that dump as interrupted.
func (c *Conn) tableRoutes(family, table int) (routes []TableRoute, err error) {
	list, err := c.routeTable(family, table)
	seen := map[TableRoute]bool{}
	for _, in := range list {
		r := TableRoute{routeOf(in), uint32(in.Table)}
		if seen[r] {
			continue
		}
		if routes = append(routes, r); family == unix.AF_INET6 {
			seen[r] = true
		}
	}
	return routes, err
}

// Query describes a packet for LookupRoute.
type Query struct {
	Dst netip.Addr
	Src netip.Addr // zero: the kernel's choice
	// In is the interface that the packet arrives on; 0: this host sends it. For an
	// arriving packet the kernel also checks the source and whether it forwards.
	In   int
	Mark uint32
}

// Lookup is the kernel's routing decision for a packet.
type Lookup struct {
	Route
	Table uint32
	// Err is the kernel's refusal: there is no route, or one that rejects the packet.
	Err error
}

// LookupRoute returns the route that the kernel uses for a packet, considering all rules
// and tables. A refusal is in the result; the error means that the request failed.
func (c *Conn) LookupRoute(q Query) (Lookup, error) {
	list, err := c.RouteGetWithOptions(q.Dst.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true, SrcAddr: q.Src.AsSlice(), IifIndex: q.In, Mark: q.Mark})
	errno, refused := errors.AsType[syscall.Errno](err)
	switch {
	case refused && errno != unix.EAGAIN && errno != unix.ENOBUFS:
		return Lookup{Err: err}, nil
	case err != nil:
		return Lookup{}, fmt.Errorf("look up route to %s: %w", q.Dst, err)
	case len(list) != 1:
		return Lookup{}, fmt.Errorf("look up route to %s: %d replies, want one", q.Dst, len(list))
	}
	return Lookup{Route: routeOf(list[0]), Table: uint32(list[0].Table)}, nil
}

// ParseRoute decodes an RTM_NEWROUTE or RTM_DELROUTE notification, for which the library
// exports no decoder. ok is false outside the main tables of IPv4 and IPv6. Of a route with several
// next hops, Via and Index stay zero.
func ParseRoute(b []byte) (r Route, ok bool) {
	msg := nl.DeserializeRtMsg(b)
	if msg.Family != unix.AF_INET && msg.Family != unix.AF_INET6 || msg.Table != unix.RT_TABLE_MAIN || msg.Flags&unix.RTM_F_CLONED != 0 {
		return Route{}, false
	}
	r = Route{
		TOS: msg.Tos, Type: msg.Type, Scope: msg.Scope, Protocol: msg.Protocol,
		Extended: msg.Flags&unix.RTNH_F_ONLINK != 0, LinkDown: msg.Flags&unix.RTNH_F_LINKDOWN != 0,
	}
	dst := netip.IPv4Unspecified()
	if msg.Family == unix.AF_INET6 {
		dst = netip.IPv6Unspecified()
	}
	for typ, v := range attrs(b, msg.Len()) {
		switch typ {
		case unix.RTA_TABLE, unix.RTA_PREF, unix.RTA_CACHEINFO: // each IPv6 route has the last two
		case unix.RTA_DST:
			dst = IP(v)
		case unix.RTA_GATEWAY:
			r.Via, r.Routed = IP(v), true
		case unix.RTA_PREFSRC:
			r.Src = IP(v)
		case unix.RTA_OIF:
			r.Index = int(number(v))
		case unix.RTA_PRIORITY:
			r.Metric = number(v)
		case unix.RTA_METRICS:
			for metric, v := range attrs(v, 0) {
				if metric == unix.RTAX_MTU {
					r.MTU = number(v)
				} else {
					r.Extended = true
				}
			}
		case unix.RTA_VIA, unix.RTA_MULTIPATH:
			r.Extended, r.Routed = true, true
		default:
			r.Extended = true
		}
	}
	r.Dst = netip.PrefixFrom(dst, int(msg.Dst_len))
	return r.normalized(), r.Dst.IsValid()
}
