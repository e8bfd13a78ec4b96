package check

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/firewall"
)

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
