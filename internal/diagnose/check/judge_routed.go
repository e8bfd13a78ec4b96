package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/netsetup"
)

// byLink are the facts with the containers on the bridge alone, and with those that have a link of
// their own: on a node with a bridge, the ones of other networks than the first.
func (f Facts) byLink() []Facts {
	if f.Routed {
		return []Facts{f}
	}
	bridged, beside := f, f
	bridged.Insides, beside.Insides = nil, nil
	for _, in := range f.Insides {
		if f.Subnet.Contains(in.Address) {
			bridged.Insides = append(bridged.Insides, in)
		} else {
			beside.Insides = append(beside.Insides, in)
		}
	}
	beside.Routed, beside.Endpoints = true, f.Beside
	return []Facts{bridged, beside}
}

// door is the interface by which a container's packets come to the host's IP: the
// bridge, or where there is none the host's end; "": the container is only thought of.
func (f Facts) door(g guest) string {
	if f.Routed {
		return g.port
	}
	return f.Bridge
}

// doors are those of all containers, or of as many as are tried.
func (f Facts) doors() []string {
	if !f.Routed {
		return []string{f.Bridge}
	}
	var out []string
	for _, g := range f.guests() {
		if g.port != "" {
			out = append(out, g.port)
		}
	}
	return out
}

// packet is one that is tried, with what a command that mends a firewall lets through.
func (f Facts) packet(in, out string, src, dst netip.Addr) firewall.Packet {
	p := firewall.Packet{In: in, Out: out, Src: src, Dst: dst, Groups: map[string]uint32{}}
	for _, name := range []string{in, out} {
		if l, ok := f.Link(name); ok {
			p.Groups[name] = l.Group
		}
	}
	p.Cluster = []netip.Prefix{f.Network}
	for _, a := range []netip.Addr{src, dst} { // a network may lie outside the cluster's prefix
		if r := f.rangeOf(a); !slices.Contains(p.Cluster, r) {
			p.Cluster = append(p.Cluster, r)
		}
	}
	for _, r := range f.Routes {
		if !f.Network.Overlaps(r.Destination) && (r.Destination.Contains(src) || r.Destination.Contains(dst)) {
			p.Cluster = append(p.Cluster, r.Destination)
		}
	}
	return p
}

// routed judges what the host has of a container that has a route of its own: the route,
// and the neighbour entry.
func (j *judgement) routed(e netsetup.Endpoint, who string) {
	f := j.f
	if f.Tables != nil {
		var at []nlx.TableRoute
		for _, r := range f.Tables {
			if r.Dst.IsSingleIP() && r.Dst.Addr() == e.Addr && r.Table != unix.RT_TABLE_LOCAL && f.asked(r.Table, r.Dst.Bits()) {
				at = append(at, r)
			}
		}
		// An agent that starts restores a missing route, but it replaces no other program's route.
		mend := cause.FixHostRoute(e.Addr, e.HostIfname)
		if len(at) == 0 {
			j.error(cause.HostRoute, who, fmt.Sprintf("the host has no route to %s of %s by %s", e.Addr, who, e.HostIfname), f.repair(mend))
		} else if best := slices.MinFunc(at, func(a, b nlx.TableRoute) int { return cmp.Compare(a.Metric, b.Metric) }); best.Index != e.HostIndex || best.Type != unix.RTN_UNICAST {
			j.error(cause.HostRoute, who, fmt.Sprintf("the host's route to %s of %s does not use %s: ip route show %s", e.Addr, who, e.HostIfname, e.Addr), mend)
		} else if w, ok := f.Homeward[e.Addr]; ok && (w.Err != nil || w.Index != e.HostIndex) {
			j.errorFix(cause.RouteRule, who, fmt.Sprintf("the host's route to %s of %s is right, but a policy rule (%s) leads elsewhere", e.Addr, who, f.suspects(0)), cause.FixRuleTo(f.rangeOf(e.Addr), f.firstRule()))
		}
	}
	mac := f.MACs[e.Addr]
	for _, n := range f.Neighbours {
		if pins(n, e) && mac != "" && n.HardwareAddr.String() != mac {
			j.error(cause.Neighbour, who, fmt.Sprintf("the host's static neighbour entry for %s of %s is %s, but the container has %s", e.Addr, who, n.HardwareAddr, mac),
				f.repair(cause.FixEndpoint(who)))
		}
	}
}

// pins reports whether n is a container's neighbour entry that does not follow what it
// answers.
func pins(n netlink.Neigh, e netsetup.Endpoint) bool {
	return n.LinkIndex == e.HostIndex && nlx.IP(n.IP) == e.Addr && n.State&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0
}
