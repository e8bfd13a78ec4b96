package zone

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// liveness is the part of a Zone that the peer monitor reads and writes. Zone.mu guards it.
type liveness struct {
	silent map[ipam.NodeID]bool // dead machines; see Rank
	// unreachable holds the machines that do not answer, possibly because of a local fault. Their containers are returned only if
	// a name has no other replicas.
	unreachable map[ipam.NodeID]bool
	// asked records for each machine whether its containers have been queried. The flags are atomic, so that queries need only the read lock.
	asked map[ipam.NodeID]*atomic.Bool
	// revision counts the changes of hosts.
	revision uint64
	demand   chan struct{} // signalled when revision or asked changes; capacity 1
}

// hostsChanged starts a new revision. The caller has locked z.
func (z *Zone) hostsChanged() {
	z.revision++
	chans.Notify(z.demand)
}

// SetPeers records which machines the peer monitor considers dead or unreachable.
func (z *Zone) SetPeers(peers monitor.Snapshot) {
	silent, unreachable := map[ipam.NodeID]bool{}, map[ipam.NodeID]bool{}
	for id, p := range peers {
		switch state := MachineStateOf(p); {
		case state.Dead:
			silent[id] = true
		case state.Unreachable:
			unreachable[id] = true
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.silent, z.unreachable = silent, unreachable
	z.unsaved = nil // Force a full save, because the journal does not store the monitor's state.
}

// resetAsked rebuilds z.asked for the current machines, and keeps their existing flags. The caller has locked z.
func (z *Zone) resetAsked() {
	asked := make(map[ipam.NodeID]*atomic.Bool, len(z.machines))
	for id := range z.machines {
		if asked[id] = z.asked[id]; asked[id] == nil {
			asked[id] = new(atomic.Bool)
		}
	}
	z.asked = asked
}

// noteAsked records a query for a container of the machine. The caller has locked z for reading.
func (z *Zone) noteAsked(id ipam.NodeID) {
	if flag := z.asked[id]; flag != nil && !flag.Load() {
		flag.Store(true)
		chans.Notify(z.demand)
	}
}

// TakeAsked returns the machines whose containers were asked for since the last call.
func (z *Zone) TakeAsked() (ids []ipam.NodeID) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for id, flag := range z.asked {
		if flag.Swap(false) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Replicated returns the machines that run a replica of a multi-machine service, and the zone's current revision. ids is nil
// if no host has changed since the given revision.
func (z *Zone) Replicated(since uint64) (ids map[ipam.NodeID]bool, revision uint64) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	if z.revision == since {
		return nil, since
	}
	ids = map[ipam.NodeID]bool{}
	for _, n := range z.names.other {
		if len(n.hosts)+len(n.ready) < 2 {
			continue
		}
		addrs := slices.Concat(n.hosts, n.ready)
		first := z.hosts.get(addrs[0]).Node
		if slices.ContainsFunc(addrs, func(a netip.Addr) bool { return z.hosts.get(a).Node != first }) {
			for _, a := range addrs {
				ids[z.hosts.get(a).Node] = true
			}
		}
	}
	return ids, z.revision
}

// Demand returns a channel that receives when the result of Replicated or TakeAsked may have changed.
func (z *Zone) Demand() <-chan struct{} { return z.demand }

// SilentMachines returns the sorted names of the dead machines.
func (z *Zone) SilentMachines() (names []string) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for id := range z.silent {
		if m, ok := z.machines[id]; ok {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}
