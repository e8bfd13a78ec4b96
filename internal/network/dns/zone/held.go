package zone

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// This file keeps the names of the containers that have no address: stopped ones, and those that were just removed.

// RemovalGrace is how long a removed container keeps a name that a namesake has too. It covers the time in which a
// container is recreated.
const RemovalGrace = 2 * time.Minute

// heldName is one name of a container that is not a host of the zone.
type heldName struct {
	claim *Claim // shared by the container's names
	// Either network may be empty. Without both, the container has the name only within its compose project.
	network, dockerNetwork string
	isAlias                bool
	// hasDeparted is true in Zone.departed. expires is set there if the name had a namesake.
	hasDeparted bool
	expires     time.Time
}

// heldNames is an index by the name without network and domain.
type heldNames map[string][]heldName

// remove deletes the entries of a name that match.
func (x heldNames) remove(short string, match func(heldName) bool) {
	x[short] = slices.DeleteFunc(x[short], match)
	if len(x[short]) == 0 {
		delete(x, short)
	}
}

// isSameAs reports whether both entries are about one owner in one network.
func (n heldName) isSameAs(other heldName) bool {
	sameNetwork := n.network == other.network && n.dockerNetwork == other.dockerNetwork
	a, b := n.claim.Owner, other.claim.Owner
	a.Node, b.Node = "", "" // The zone may have learnt the node's name in between.
	return sameNetwork && n.claim.Node == other.claim.Node && a.IsSame(b)
}

// unattachedLeases holds the containers of Update.Unattached.
type unattachedLeases struct {
	hosts hostTable
	names heldNames
}

// setUnattached records the container that holds a lease but does not run. A host without a name stands for none. The
// caller has locked z.
func (z *Zone) setUnattached(h Host) {
	x := &z.unattached
	if old := x.hosts.get(h.Addr); old.Name != "" {
		for _, short := range old.allNames() {
			x.names.remove(short, func(held heldName) bool { return held.claim.Addr == h.Addr })
		}
		delete(x.hosts, h.Addr.As4())
	}
	if h.Name == "" || !h.Addr.Is4() {
		return
	}
	x.hosts.set(h)
	claim := z.claimOf(&h)
	claim.Addr = h.Addr
	for _, short := range h.allNames() {
		x.names[short] = append(x.names[short], heldName{claim: &claim, network: h.Network, isAlias: h.hasAlias(short)})
	}
}

// leaseAt returns the container that has an address, whether it runs or not. The caller has locked z.
func (z *Zone) leaseAt(a netip.Addr) Host {
	if z.hosts.has(a) {
		return z.hosts.get(a)
	}
	return z.unattached.hosts.get(a)
}

// noteLostLease calls noteDeparture for the names of a container, unless it still has its address. The caller has locked z.
func (z *Zone) noteLostLease(old Host) {
	if now := z.leaseAt(old.Addr); now.Name != "" && now.Owner == old.Owner {
		return
	}
	claim := z.claimOf(&old)
	for _, short := range old.allNames() {
		if !old.hiddenID(HostName(short, old.Network)) {
			z.noteDeparture(short, heldName{claim: &claim, network: old.Network, isAlias: old.hasAlias(short)})
		}
	}
}

// noteDeparture remembers a name that a container has lost, if a client could get a namesake in its place. Any other name
// is free at once, so that a container can be removed here and then started elsewhere. The caller has locked z.
func (z *Zone) noteDeparture(short string, held heldName) {
	claim := *held.claim
	claim.presence, claim.Addr = expected, netip.Addr{}
	held.claim, held.hasDeparted = &claim, true
	if z.hasNamesake(short, new(z.claimFor(held, false))) {
		held.expires = time.Now().Add(RemovalGrace)
	} else if !z.isRemoteService(&claim) {
		return
	}
	z.departed.remove(short, held.isSameAs)
	z.departed[short] = append(z.departed[short], held)
}

// hasNamesake reports whether an unrelated container has a name in any network, or had it within RemovalGrace. Two
// updaters with one schedule remove the containers of two machines at the same time. The caller has locked z.
func (z *Zone) hasNamesake(short string, claim *Claim) bool {
	isNamesake := func(other Claim) bool { return !claim.sharesNamesWith(&other, z.splits) }
	for _, index := range [...]heldNames{z.unattached.names, z.containers.names, z.departed} {
		for _, held := range index[short] {
			isRecent := !held.hasDeparted || time.Now().Before(held.expires)
			if isRecent && isNamesake(z.claimFor(held, false)) {
				return true
			}
		}
	}
	return slices.ContainsFunc(z.networks, func(n Network) bool {
		return z.hasHost(HostName(short, n.Name), func(h Host) bool { return isNamesake(z.claimOf(&h)) })
	})
}

// isRemoteService reports whether a container belongs to a recorded service of a split project on another machine. The
// cluster does not know Docker's stopped containers, so the zone keeps such a container's names. The caller has locked z.
func (z *Zone) isRemoteService(claim *Claim) bool {
	return claim.Node != z.self() && z.placed.has(claim.Owner.Project, claim.Owner.Service)
}

// stillHolds reports whether a container keeps a name. The caller has locked z.
func (z *Zone) stillHolds(held heldName) bool {
	switch claim := held.claim; {
	case !held.hasDeparted:
		return true
	case claim.Node == z.self():
		return time.Now().Before(held.expires)
	case !z.isRemoteService(claim):
		return false
	default: // A service that runs again has only its present names.
		isSuccessor := func(h Host) bool { return claim.sharesNamesWith(new(z.claimOf(&h)), z.splits) }
		return !z.hasHost(HostName(claim.Owner.Service, held.network), isSuccessor)
	}
}

// forgetDeparted deletes the names that no longer matter. It searches for them once in each RemovalGrace. The caller has
// locked z.
func (z *Zone) forgetDeparted() {
	now := time.Now()
	if now.Before(z.nextSweep) {
		return
	}
	z.nextSweep = now.Add(RemovalGrace)
	for short := range z.departed {
		z.departed.remove(short, func(held heldName) bool { return now.After(held.expires) && !z.stillHolds(held) })
	}
}

// InheritDeparted gives z the removed containers that another zone remembers, so that a test can compare the answers of
// both. No other goroutine may use z yet.
func (z *Zone) InheritDeparted(other *Zone) {
	other.mu.RLock()
	defer other.mu.RUnlock()
	z.departed = maps.Clone(other.departed)
}
