// Package inuse finds the addresses that a host speaks with and reaches by no route of
// their own, mostly by its default route: a cluster whose network has them would cut
// them off, for packets to addresses of the network that are no container's go nowhere.
// Ranges for which the host has a route are package routes' matter (Overlaps).
//
// What a host speaks with cannot be known whole. Looked at are its connections, those
// that it forwards, its name servers, its neighbours, and with whom it had connections
// lately.
package inuse

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// Use is an address of somebody else that the host speaks with.
type Use struct {
	Addr netip.Addr
	// How says how that is known: "an SSH session".
	How string
	// Live: it is used now. If not, it was lately.
	Live bool
	// Route is the destination of the route by which it is reached, Via its gateway and
	// Device its interface. The zero Route: the kernel refuses to send there.
	Route  netip.Prefix
	Via    netip.Addr
	Device string

	// NameServer: a file names it as one. Whether anybody is there, Present says.
	NameServer bool
	// unanswered: it calls this host in vain. Where it is reached, that is its matter.
	unanswered bool
}

// Answered reports whether the address is known to have answered. A name server in a file or a
// caller that gets no reply is no evidence of that.
func (u Use) Answered() bool { return !u.NameServer && !u.unanswered }

// Cut returns the uses that would be cut off by a cluster with the network p: those
// inside it without a route that is more exact.
func Cut(uses []Use, p netip.Prefix) []Use {
	var out []Use
	for _, u := range uses {
		if u.Route.IsValid() && u.Route.Bits() < p.Bits() && p.Contains(u.Addr) {
			out = append(out, u)
		}
	}
	return out
}

// candidates are ranges for a cluster, the least likely to be used by others first, each
// as large as the default network. The first two avoid the defaults of Azure, Hetzner and Oracle
// (10.0), nerdctl (10.4), OpenVPN (10.8), k3s (10.42), podman (10.88), Kubernetes (10.96, 10.244)
// and Google Cloud (10.128.0.0/9).
func candidates() []netip.Prefix {
	var out []netip.Prefix
	for _, second := range []byte{64, 48, 16, 208, 224, 192, 176, 160, 144, 128, 112, 240, 96, 80, 32, 0} {
		out = append(out, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, second}), 12))
	}
	for _, second := range []byte{112, 96, 80, 64} {
		out = append(out, netip.PrefixFrom(netip.AddrFrom4([4]byte{100, second}), 12))
	}
	return append(out, netip.MustParsePrefix("172.16.0.0/12"))
}

// Free returns a range for a cluster's network that overlaps nothing of what is given,
// and contains no address in use; the zero Prefix if there is none.
func Free(ranges []netip.Prefix, uses []Use) netip.Prefix {
	for _, p := range candidates() {
		if !slices.ContainsFunc(ranges, p.Overlaps) && !slices.ContainsFunc(uses, func(u Use) bool { return p.Contains(u.Addr) }) {
			return p
		}
	}
	return netip.Prefix{}
}

// shown is how many addresses people are told of.
const shown = 3

// Text names the uses, those that are live first.
func Text(uses []Use) string {
	uses = slices.Clone(uses)
	slices.SortStableFunc(uses, func(a, b Use) int {
		if a.Live != b.Live {
			return map[bool]int{true: -1, false: 1}[a.Live]
		}
		return a.Addr.Compare(b.Addr)
	})
	var out []string
	for _, u := range uses[:min(len(uses), shown)] {
		out = append(out, fmt.Sprintf("%s (%s)", u.Addr, u.How))
	}
	if more := len(uses) - shown; more > 0 {
		out = append(out, fmt.Sprintf("%d more", more))
	}
	return strings.Join(out, ", ")
}

// surroundings is what a route is proposed for: whoever uses an address mostly uses its
// neighbours, too.
const surroundings = 24

// Keep returns the commands, to be typed as they are, that give the uses routes of their
// own: with these they are reached whatever network the cluster has.
func Keep(uses []Use) cause.Fix {
	var out []string
	for _, u := range uses {
		if !u.Via.IsValid() && u.Device == "" {
			continue
		}
		line := netip.PrefixFrom(u.Addr, surroundings).Masked().String()
		if u.Via.IsValid() {
			line += " via " + u.Via.String()
		}
		if u.Device != "" {
			line += " dev " + u.Device
		}
		out = append(out, line)
	}
	if out == nil {
		return cause.Fix{}
	}
	slices.SortFunc(out, cmp.Compare)
	return cause.FixAddRoutes(slices.Compact(out)...)
}
