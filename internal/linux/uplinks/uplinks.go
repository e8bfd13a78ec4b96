// Package uplinks decides which interfaces of a host carry container traffic, and which routing rules that traffic
// needs. It has no side effects. The agent applies the results through netsetup, and `stellar check` compares them with
// the kernel. Start reading at uplinks.go.
package uplinks

import (
	"cmp"
	"net"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

const (
	// Opened is the value that Stellar writes to enable a sysctl on a host interface. The kernel treats it like 1.
	//
	// The unusual value records that Stellar enabled the sysctl. This record survives an interface rename, an agent
	// restart and `nft flush ruleset`. If the value later becomes 1, Stellar knows that another program has set it.
	Opened = 2
	// Protocol marks Stellar's routing rules.
	Protocol = 147

	linkGroup = 147 // the link group of the interfaces that lead to containers
	loIndex   = 1
)

// Host is the observed state of a network namespace.
type Host struct {
	Links  []nlx.Link
	Addrs  []nlx.Addr
	Routes []nlx.Route // of the main table
	Rules  []nlx.PolicyRule
}

// Select returns the interfaces that carry container traffic, sorted by name. These are the named interfaces, the
// interfaces of default routes, and all others with an address or a route, such as a VLAN or a VPN. It skips bridges
// with only veth and tap ports, which serve another program's containers or VMs.
func (h Host) Select(named []string) []nlx.Link {
	addressed, routed, defaults, physical := map[int]bool{}, map[int]bool{}, map[int]bool{}, map[int]bool{}
	for _, a := range h.Addrs {
		addressed[a.Index] = true
	}
	for _, r := range h.Routes {
		routed[r.Index] = routed[r.Index] || r.Type == unix.RTN_UNICAST
		defaults[r.Index] = defaults[r.Index] || r.Default()
	}
	for _, l := range h.Links {
		physical[l.MasterIndex] = physical[l.MasterIndex] || !GuestKind(l)
	}
	var out []nlx.Link
	for _, l := range h.Links {
		switch {
		case l.Index == loIndex || l.Group == linkGroup:
		case slices.Contains(named, l.Name) || defaults[l.Index]:
			out = append(out, l)
		case l.Kind == "bridge" && !physical[l.Index]:
		case addressed[l.Index] || routed[l.Index] && !GuestKind(l):
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b nlx.Link) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// GuestKind reports whether a link is a veth or a tap device, as used for containers and virtual machines.
func GuestKind(l nlx.Link) bool {
	return l.Kind == "veth" || l.Kind == "tuntap" && l.Flags&net.FlagPointToPoint == 0
}

// Names returns the names of links.
func Names(links []nlx.Link) []string {
	var names []string
	for _, l := range links {
		names = append(names, l.Name)
	}
	return names
}
