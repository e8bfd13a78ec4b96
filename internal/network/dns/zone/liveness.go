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
	states map[ipam.NodeID]MachineState // as the peer monitor sees them, without Draining
	// asked has one flag per machine. A DNS query sets the flag when it looks up one of the machine's containers. The
	// flags are atomic, so that queries need only the read lock.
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
	states := make(map[ipam.NodeID]MachineState, len(peers))
	for id, p := range peers {
		states[id] = MachineStateOf(p)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.states = states
}

// resetAsked rebuilds z.asked for the current machines, and keeps their existing flags. The caller has locked z.
func (z *Zone) resetAsked() {
	asked := make(map[ipam.NodeID]*atomic.Bool, len(z.machines))
	for id := range z.machines {
		asked[id] = z.asked[id]
		if asked[id] == nil {
			asked[id] = new(atomic.Bool)
		}
	}
	z.asked = asked
}

// noteAsked records that a DNS query has looked up a container on the given machine. The caller has locked z for
// reading.
func (z *Zone) noteAsked(id ipam.NodeID) {
	if flag := z.asked[id]; flag != nil && !flag.Load() {
		flag.Store(true)
		chans.Notify(z.demand)
	}
}

// TakeAsked returns the machines whose containers have been looked up by DNS clients since the last call. The result
// tells the peer monitor which machines are in use.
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

// Replicated finds the services that are replicated across several machines, and returns the IDs of those machines.
//
// It also returns the zone's revision, which the caller should pass to the next call. If no container has changed
// between the calls, Replicated skips the search and returns a nil map.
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

// Demand returns a channel that signals when the zone may need the peer monitor to watch different machines. That
// happens when containers change or are looked up. After a signal, call Replicated and TakeAsked to get the machines.
func (z *Zone) Demand() <-chan struct{} { return z.demand }

// SilentMachines returns the sorted names of the machines that the peer monitor has declared dead because they stopped
// answering.
func (z *Zone) SilentMachines() (names []string) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for id, m := range z.machines {
		if z.states[id].Dead {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}
