package check

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// This file finds what else uses addresses of the cluster's ranges.

// ranges returns the cluster's range, followed by the prefixes of the named networks.
func (f Facts) ranges() []netip.Prefix { return append([]netip.Prefix{f.Network}, f.Others...) }

// rangeOf returns the cluster's range, unless the address belongs to a named network outside that range. In that case
// it returns the network's prefix.
func (f Facts) rangeOf(a netip.Addr) netip.Prefix {
	if !f.Network.Contains(a) {
		for _, p := range f.Others {
			if p.Contains(a) {
				return p
			}
		}
	}
	return f.Network
}

// networkOf returns the prefix of the named network that contains the address. For any other address it returns the
// cluster's range.
func (f Facts) networkOf(a netip.Addr) netip.Prefix {
	for _, p := range f.Others {
		if p.Contains(a) {
			return p
		}
	}
	return f.Network
}

// subnetOverlapping looks for a node's subnet that overlaps p, and describes it for a message. It returns "" if there
// is none.
func (f Facts) subnetOverlapping(p netip.Prefix) string {
	for _, subnet := range append([]netip.Prefix{f.Subnet}, f.Own...) {
		if subnet.Overlaps(p) {
			return "this node's subnet " + subnet.String()
		}
	}
	for _, peer := range f.Peers {
		for _, subnet := range append([]netip.Prefix{peer.Subnet}, peer.Others...) {
			if subnet.Overlaps(p) {
				return fmt.Sprintf("the subnet %s of node %s", subnet, peer.Name)
			}
		}
	}
	return ""
}

// overlappingRoutes returns the routes to other programs' links that take addresses of a node's subnet.
func (f Facts) overlappingRoutes() (found []nlx.TableRoute) {
	for _, r := range f.Tables {
		isOthersLink := r.Protocol != routes.Protocol && r.Type == unix.RTN_UNICAST && !r.Routed
		network := f.rangeOf(r.Dst.Addr())
		if !isOthersLink || r.Dst.Bits() <= network.Bits() || !network.Overlaps(r.Dst) {
			continue
		}
		dev := f.LinkName(r.Index)
		isStellars := dev == f.Bridge || dockerstate.IsBridgeName(dev) // The agent reports an outdated bridge of Docker.
		if !isStellars && f.subnetOverlapping(r.Dst) != "" && f.appliesToAllPackets(r) {
			found = append(found, r)
		}
	}
	return found
}

// appliesToAllPackets reports whether a policy rule without a selector lets the kernel choose the route.
func (f Facts) appliesToAllPackets(route nlx.TableRoute) bool {
	if f.Rules == nil {
		return route.Table == unix.RT_TABLE_MAIN
	}
	return slices.ContainsFunc(f.Rules, func(r nlx.PolicyRule) bool {
		selectsTable := r.Always && r.Lookup && r.Table == route.Table
		return selectsTable && route.Dst.Bits() >= r.MinBits
	})
}

func (j *judgement) overlaps() {
	for _, r := range j.f.overlappingRoutes() {
		route := r.Dst.String()
		if r.Table != unix.RT_TABLE_MAIN {
			route += fmt.Sprintf(" in table %d", r.Table)
		}
		message := fmt.Sprintf("%s of this host has %s, which overlaps %s",
			j.f.LinkName(r.Index), route, j.f.subnetOverlapping(r.Dst))
		j.error(cause.RangeOverlap, r.Dst.String(), message, cause.FixOverlap)
	}
}

// uses reports the addresses in the cluster's ranges with which the host communicates, but which are in no subnet.
func (j *judgement) uses() {
	f := j.f
	if f.Subnets == nil { // The subnets are not known.
		return
	}
	for _, u := range f.Uses {
		network := f.rangeOf(u.Addr)
		contains := func(p netip.Prefix) bool { return p.Contains(u.Addr) }
		isContainer := slices.ContainsFunc(f.Subnets, contains) || u.Answered() && slices.ContainsFunc(f.Saved, contains)
		if u.Route.IsValid() || !network.Contains(u.Addr) || isContainer {
			continue
		}
		fix := inuse.Keep([]inuse.Use{u})
		if fix.Text == "" {
			fix = cause.FixAddRoutes(u.Addr.String() + " via ROUTER")
		}
		message := fmt.Sprintf("this host can no longer reach %s (%s): "+
			"the address is inside the cluster's range %s, but belongs to no container", u.Addr, u.How, network)
		j.errorFix(cause.RangeOverlap, u.Addr.String(), message, fix)
	}
}
