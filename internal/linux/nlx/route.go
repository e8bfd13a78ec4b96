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

// Route is a kernel route. Unlike netlink.Route, it can be compared with ==.
type Route struct {
	Dst      netip.Prefix
	TOS      uint8
	Metric   uint32
	Type     uint8 // unix.RTN_UNICAST, unix.RTN_UNREACHABLE, …
	Scope    uint8
	Protocol uint8
	Via      netip.Addr // the gateway; zero for an on-link route
	Index    int        // the outgoing interface of the first next hop, or 0
	Src      netip.Addr // the preferred source; zero lets the kernel choose
	MTU      uint32     // 0 means the interface's MTU
	// Extended is true if the route has attributes that Route cannot represent. Examples are multiple next hops, the
	// onlink flag, metrics other than the MTU, and a gateway of the other address family.
	Extended bool
	// Routed is true if at least one next hop has a gateway, of either address family.
	Routed bool
	// LinkDown is true if the interface has no carrier.
	LinkDown bool
}

// Default reports whether r is a unicast default route.
func (r Route) Default() bool { return r.Dst.Bits() == 0 && r.Type == unix.RTN_UNICAST }

// Netlink converts r for use with RouteAdd, RouteReplace and RouteDel. If r.Extended is set, the result has no next hop
// and is suitable only for RouteDel.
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

// normalized clears the interface of an IPv6 reject route. The kernel reports lo for such routes in IPv6, but no
// interface in IPv4.
func (r Route) normalized() Route {
	if r.Dst.Addr().Is6() && r.Type != unix.RTN_UNICAST && r.Index == 1 {
		r.Index = 0
	}
	return r
}

// RouteAdd, RouteReplace and RouteDel wrap the netlink library's methods to support metrics of 2^31 and above. On
// 32-bit machines such a metric overflows Priority, and the library drops it. A route with such a metric must not have
// a next hop.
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

// RouteTable returns the IPv4 routes of a table, or of all tables for unix.RT_TABLE_UNSPEC. If several routes have the
// same destination, TOS and metric, the kernel uses the first one listed.
func (c *Conn) RouteTable(table int) ([]netlink.Route, error) {
	return c.routeTable(unix.AF_INET, table)
}

func (c *Conn) routeTable(family, table int) ([]netlink.Route, error) {
	// Strict checking makes the kernel skip the other tables, which may hold a million routes. It is turned off
	// afterwards, because it breaks the library's NeighList and RuleList.
	if err := c.SetStrictCheck(true); err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	list, err := Dump(func() ([]netlink.Route, error) {
		return c.RouteListFiltered(family, &netlink.Route{Table: table}, netlink.RT_FILTER_TABLE)
	})
	if errors.Is(err, unix.ENOENT) {
		err = nil // An empty table may not exist yet.
	}
	if err = errors.Join(err, c.SetStrictCheck(false)); err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return list, nil
}

// Routes returns the IPv4 routes of the main table, in the kernel's order.
func (c *Conn) Routes() ([]Route, error) { return c.FamilyRoutes(unix.AF_INET) }

// FamilyRoutes returns the main table's routes for unix.AF_INET or unix.AF_INET6. The kernel reports metric 1024 for an
// IPv6 route that was added with metric 0.
func (c *Conn) FamilyRoutes(family int) ([]Route, error) {
	list, err := c.tableRoutes(family, unix.RT_TABLE_MAIN)
	var routes []Route
	for _, r := range list {
		routes = append(routes, r.Route)
	}
	return routes, err
}

// TableRoute is a route together with its routing table.
type TableRoute struct {
	Route
	Table uint32
}

// AllRoutes returns the IPv4 routes of all tables but local.
func (c *Conn) AllRoutes() ([]TableRoute, error) { return c.FamilyAllRoutes(unix.AF_INET) }

// FamilyAllRoutes is like AllRoutes, but takes the address family.
func (c *Conn) FamilyAllRoutes(family int) ([]TableRoute, error) {
	list, err := c.tableRoutes(family, unix.RT_TABLE_UNSPEC)
	return slices.DeleteFunc(list, func(r TableRoute) bool { return r.Table == unix.RT_TABLE_LOCAL }), err
}

// tableRoutes returns a table's routes without duplicates. If routes are added during a long IPv6 dump, the kernel
// repeats some entries without marking the dump as interrupted.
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
	Src netip.Addr // zero lets the kernel choose
	// In is the index of the incoming interface, or 0 for a locally generated packet. For an incoming packet, the
	// kernel also validates the source and checks that forwarding is enabled.
	In   int
	Mark uint32
}

// Lookup is the kernel's routing decision for a packet.
type Lookup struct {
	Route
	Table uint32
	// Err is set if there is no route, or if the route rejects the packet.
	Err error
	// Diverted is set by LookupNextHop if the host's own packets to the address leave by another interface.
	Diverted bool
}

// LookupRoute returns the route that the kernel would use for a packet, considering all rules and tables. An unroutable
// packet is reported in Lookup.Err. The returned error means that the netlink request itself failed.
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

// ParseRoute decodes an RTM_NEWROUTE or RTM_DELROUTE notification, for which the netlink library exports no decoder. ok
// is false unless the route is in the main IPv4 or IPv6 table. Via and Index are zero for a multipath route.
func ParseRoute(b []byte) (r Route, ok bool) {
	msg := nl.DeserializeRtMsg(b)
	otherFamily := msg.Family != unix.AF_INET && msg.Family != unix.AF_INET6
	cached := msg.Flags&unix.RTM_F_CLONED != 0
	if otherFamily || msg.Table != unix.RT_TABLE_MAIN || cached {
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
		case unix.RTA_TABLE, unix.RTA_PREF, unix.RTA_CACHEINFO: // These standard attributes do not make a route Extended.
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
