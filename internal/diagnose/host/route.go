package host

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// Router makes the routing decisions of a namespace. *nlx.Conn implements it.
type Router interface {
	LookupRoute(nlx.Query) (nlx.Lookup, error)
}

// Route is a routing decision. The zero value means that no lookup was possible.
type Route struct {
	nlx.Lookup
	Dev string // the outgoing interface
}

// Usable reports whether the kernel forwards or delivers packets by the route.
func (r Route) Usable() bool {
	return r.Err == nil && (r.Type == unix.RTN_UNICAST || r.Type == unix.RTN_LOCAL)
}

// Invalid reports whether the kernel has rejected the packet's source address, or has found a blackhole route.
func (r Route) Invalid() bool { return errors.Is(r.Err, unix.EINVAL) || errors.Is(r.Err, unix.EXDEV) }

// Ours reports whether Stellar has added the route.
func (r Route) Ours() bool { return r.Protocol == routes.Protocol }

// NextHop returns the neighbour to which the route leads a packet for dst. It is zero if the route is not usable.
func (r Route) NextHop(dst netip.Addr) netip.Addr {
	switch {
	case !r.Usable():
		return netip.Addr{}
	case r.Routed:
		return r.Via
	}
	return dst
}

// String formats the route as ip(8) does.
func (r Route) String() string {
	if r.Err != nil {
		return r.Err.Error()
	}
	text := r.Dst.String()
	if r.Dst.Bits() == 0 {
		text = "default"
	}
	if r.Type == unix.RTN_LOCAL {
		text = "local " + text
	}
	if r.Via.IsValid() {
		text += " via " + r.Via.String()
	}
	if r.Dev != "" {
		text += " dev " + r.Dev
	}
	if r.Table != unix.RT_TABLE_MAIN && r.Table != unix.RT_TABLE_LOCAL && r.Table != 0 {
		text += " table " + strconv.Itoa(int(r.Table))
	}
	return text
}

// Route returns the kernel's decision for a packet. It asks the kernel once for each query, so call it before Close.
func (s *Snapshot) Route(q nlx.Query) Route {
	known := s.indexed().routes
	if _, ok := known[q]; !ok && q.Dst.IsValid() {
		known[q] = s.routeOf(s.Router.LookupRoute(q))
	}
	return known[q]
}

// RouteTo returns the route of a packet that the namespace itself sends.
func (s *Snapshot) RouteTo(dst netip.Addr) Route { return s.Route(nlx.Query{Dst: dst}) }

// RouteFrom returns the route of a packet that arrives on an interface. It is zero if the interface does not exist.
func (s *Snapshot) RouteFrom(dev string, src, dst netip.Addr) Route {
	l, exists := s.Link(dev)
	if !exists {
		return Route{}
	}
	return s.Route(nlx.Query{Dst: dst, Src: src, In: l.Index})
}

// MainRoute returns the route that the main table has for an address, whatever the policy rules say.
func (s *Snapshot) MainRoute(dst netip.Addr) Route {
	best := nlx.Lookup{Err: unix.ENETUNREACH}
	for _, r := range s.Tables {
		if r.Table != unix.RT_TABLE_MAIN || !r.Dst.Contains(dst) {
			continue
		}
		isBetter := cmp.Or(cmp.Compare(r.Dst.Bits(), best.Dst.Bits()), cmp.Compare(best.Metric, r.Metric)) > 0
		if isBetter {
			best = nlx.Lookup{Route: r.Route, Table: r.Table}
		}
	}
	return s.routeOf(best, nil)
}

// InternetDev returns the interface of the preferred default route, or "" if no table has one. A route to a large part
// of the internet counts too: a VPN uses two halves, and some hosts have only 2000::/3.
func (s *Snapshot) InternetDev() string {
	if l, ok := s.DefaultLink(); ok {
		return l.Name
	}
	for _, r := range s.Tables {
		isLarge := r.Dst.Bits() <= 1 || r.Dst == globalUnicast
		if r.Type == unix.RTN_UNICAST && isLarge {
			return s.LinkName(r.Index)
		}
	}
	return ""
}

var globalUnicast = netip.MustParsePrefix("2000::/3")

// HasSourceRule reports whether a policy rule chooses a table for the packets from exactly this address.
func (s *Snapshot) HasSourceRule(src netip.Addr) bool {
	return slices.ContainsFunc(s.Rules, func(r nlx.PolicyRule) bool {
		return r.Lookup && r.Src.IsSingleIP() && r.Src.Addr() == src
	})
}

func (s *Snapshot) routeOf(answer nlx.Lookup, err error) Route {
	if err != nil {
		answer.Err, s.lookupErr = err, cmp.Or(s.lookupErr, err)
	}
	return Route{Lookup: answer, Dev: s.LinkName(answer.Index)}
}

// LookupErr returns the error of the first route lookup that the kernel has not answered. A diagnosis that rests on
// such a lookup is void.
func (s *Snapshot) LookupErr() error { return s.lookupErr }
