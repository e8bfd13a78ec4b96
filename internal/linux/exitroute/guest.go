package exitroute

import (
	"net/netip"
	"slices"
)

// A guest is a container with an interface in a network that has an exit. Its default route may lead through another
// network, such as a proxy's, and Docker changes that route at any time. Stellar leaves the routes alone, because
// published ports depend on them, and does this instead:
//
//   - The host's locks also match the guest's addresses in the other networks, so those networks lead to the exit too.
//   - A lock inside the guest drops each packet for the internet that the host's locks would miss. That covers macvlan,
//     and the time between `docker network connect` and the agent's reaction.
//   - A guest that Docker starts without the agent has neither. Spec.SharedBridges keeps it off the internet.

// Guest describes a guest's network namespace.
type Guest struct {
	Namespace  int       // as in Port
	Treatment  Treatment // of the packets that the guest sends through networks without an exit
	Interfaces []Interface
}

// Interface is an interface inside a guest.
type Interface struct {
	Name  string
	Port  Port // Port.Index is 0 unless the interface is a veth that leads to the host.
	IsVPN bool // The interface is a TUN or TAP device.
	// Addrs lists the IPv4 and IPv6 addresses with their prefix lengths, except link-local addresses.
	Addrs []netip.Prefix
}

// Pending reports whether the interface leads to the host, but is not set up yet.
func (i Interface) Pending() bool { return i.Port.Index != 0 && (!i.Port.Running || len(i.Addrs) == 0) }

// TreatmentIn returns Guest.Treatment for a container in the named networks, or Direct if none of them has an exit.
func (s Spec) TreatmentIn(networks []string) (t Treatment) {
	for _, name := range networks {
		t = max(t, s.Networks[name])
	}
	return t
}

func (s Spec) treatmentOf(p Port) Treatment { return s.Treatment(p.Bridge, p.Addr) }

// GuestNamespaces returns Guest.Treatment for each guest of the host, by Guest.Namespace. A guest of several networks
// with exits is Blocked if one of them is.
func (s Spec) GuestNamespaces(h Host) map[int]Treatment {
	guests := map[int]Treatment{}
	for _, p := range h.Ports {
		if t := s.treatmentOf(p); t != Direct {
			guests[p.Namespace] = max(guests[p.Namespace], t)
		}
	}
	return guests
}

// WithGuests returns a copy of s that also matches the guests' addresses in other networks, and that has its KnownPorts.
func (s Spec) WithGuests(h Host, guests []Guest) Spec {
	extended := s
	extended.Routed.Prefixes, extended.Blocked.Prefixes = slices.Clone(s.Routed.Prefixes), slices.Clone(s.Blocked.Prefixes)
	covered := map[int]bool{} // the guests' ports whose addresses are known
	for _, g := range guests {
		for _, i := range g.Interfaces {
			covered[i.Port.Index] = !i.Pending()
		}
		extended.addSources(s, g)
	}
	mayBeGuest := map[int]bool{} // A bridge that the agent has not identified may turn out to have an exit.
	for _, p := range h.Ports {
		isUnidentified := p.Bridge != "" && !slices.Contains(s.DirectBridges, p.Bridge)
		if isUnidentified || s.treatmentOf(p) != Direct {
			mayBeGuest[p.Namespace] = true
		}
	}
	for _, p := range h.Ports {
		if slices.Contains(s.SharedBridges, p.Bridge) && (!mayBeGuest[p.Namespace] || covered[p.Index]) {
			extended.KnownPorts = append(extended.KnownPorts, p.Name)
		}
	}
	return extended
}

// addSources adds a guest's addresses if the guest has an interface that base does not match. That includes the addresses
// of its other interfaces, because a socket that is bound to one interface's address may send by another interface.
func (s *Spec) addSources(base Spec, g Guest) {
	isUnmatched := func(i Interface) bool { return i.Port.Index != 0 && base.treatmentOf(i.Port) == Direct }
	if !slices.ContainsFunc(g.Interfaces, isUnmatched) {
		return
	}
	for _, i := range g.Interfaces {
		if i.Port.Index == 0 {
			continue
		}
		treatment := base.treatmentOf(i.Port)
		if treatment == Direct {
			treatment = g.Treatment
		}
		sources := &s.Routed
		if treatment == Blocked {
			sources = &s.Blocked
		}
		for _, p := range i.Addrs {
			if s.Treatment("", p.Addr()) == Direct {
				sources.Prefixes = append(sources.Prefixes, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
			}
		}
	}
}

// GuestLock lists the ways in which a guest may open connections. IPv6 may use only Local and VPNs.
type GuestLock struct {
	Local []netip.Prefix // as in Spec
	// VPNs lists the TUN and TAP devices. A VPN's own packets pass the lock again.
	VPNs []string
	// Gateways lists the addresses of the bridges that the host's locks match. It also has the bridges on which the guest
	// has no interface yet, because Docker 28 adds its interfaces only after the agent has let the program go.
	Gateways []netip.Addr
	// Paths lists the guest's other interfaces to the host. They admit only the Sources, which the host's locks match.
	Paths   []Path
	Sources []netip.Addr
}

// Path is a guest's interface to the host.
type Path struct {
	Interface string
	// Gateway is the host's address on the interface's bridge, or zero without a bridge. Another next hop, such as the
	// router of a bridged LAN, would avoid the host's routing.
	Gateway netip.Addr
}

// GuestLock returns the lock inside a guest. s must be the result of WithGuests that the host has applied.
func (s Spec) GuestLock(h Host, g Guest) GuestLock {
	lock := GuestLock{Local: slices.Clone(s.Local)}
	for _, b := range h.Bridges {
		if b.Gateway.IsValid() && s.Treatment(b.Name, netip.Addr{}) != Direct {
			lock.Gateways = append(lock.Gateways, b.Gateway)
		}
	}
	for _, i := range g.Interfaces {
		switch {
		case i.IsVPN:
			lock.VPNs = append(lock.VPNs, i.Name)
		case i.Port.Index == 0:
			lock.Local = append(lock.Local, s.unlistedIPv6Links(i)...)
		case i.Port.Bridge == "":
			lock.Paths = append(lock.Paths, Path{Interface: i.Name})
		case i.Port.Addr.IsValid() && !slices.Contains(lock.Gateways, i.Port.Addr):
			lock.Paths = append(lock.Paths, Path{Interface: i.Name, Gateway: i.Port.Addr})
		}
		for _, p := range i.Addrs {
			if i.Port.Index != 0 && p.Addr().Is4() && s.Treatment("", p.Addr()) != Direct {
				lock.Sources = append(lock.Sources, p.Addr())
			}
		}
	}
	return lock
}

// unlistedIPv6Links returns the IPv6 prefixes of an interface that the host does not share, as on a macvlan in another
// VLAN. Neighbour discovery needs them.
func (s Spec) unlistedIPv6Links(i Interface) (prefixes []netip.Prefix) {
	for _, p := range i.Addrs {
		if p.Addr().Is6() && !s.IsLocal(p.Addr()) {
			prefixes = append(prefixes, p.Masked())
		}
	}
	return prefixes
}
