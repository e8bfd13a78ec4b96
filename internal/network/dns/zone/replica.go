package zone

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/monitor"
)

// Rank says how suitable a running replica is for receiving traffic; lower is better. DNS returns all replicas that tie
// for the best rank, and a forwarded port uses one of them. So an unhealthy replica still gets traffic if no better
// replica exists. See RankReplica for the replicas that DNS always omits.
type Rank int

// The possible ranks of a replica, from best to worst.
const (
	RankPreferred Rank = iota
	RankDraining
	RankUnhealthy // Docker's health check has not passed, or the container is paused
	RankNotReady  // the probe of the label stellar.io/ready fails
	RankUnreachable
	RankDead
)

// MachineState is the state of a replica's machine, as seen from this node.
type MachineState struct {
	Draining bool
	// Unreachable means that the machine does not answer, although the fault may be in this node's own connectivity.
	Unreachable bool
	Dead        bool
}

// MachineStateOf converts the peer monitor's state of a machine to a MachineState. The caller must set Draining.
func MachineStateOf(p monitor.Peer) MachineState {
	return MachineState{Dead: p.Down(), Unreachable: p.RelayDown || p.Missing}
}

// RankReplica returns the rank of a running container. The boolean is true if the container fails its readiness probe
// (label stellar.io/ready). DNS then omits the container, even if no other replica exists.
func RankReplica(h *Host, m MachineState) (rank Rank, withheld bool) {
	hasReadyLabel := h.Port != 0
	withheld = h.Unready && hasReadyLabel
	switch {
	case m.Dead:
		rank = RankDead
	case m.Unreachable:
		rank = RankUnreachable
	case withheld:
		rank = RankNotReady
	case h.Unready:
		rank = RankUnhealthy
	case m.Draining:
		rank = RankDraining
	}
	return rank, withheld
}

// rankAs rates how suitable container h is as an answer to a query for the name full, whose index entry is n. A
// lower rank is better. If withheld is true, the container fails its readiness probe and must be left out of the answer.
// The caller has locked z.
func (z *Zone) rankAs(full string, n name, h Host) (rank Rank, withheld bool) {
	if h.Unready && h.HTTPProbe {
		// An HTTP probe decides only about the service's name. A standby keeps its aliases, so that its peers reach it.
		h.Unready = slices.ContainsFunc(h.Services, func(service string) bool { return HostName(service, h.Network) == full })
	} else if h.Unready {
		// An unready container must still resolve by its own name, so readiness counts only for a service name or an
		// alias. n.ready lists the containers that use the queried name in that way. A container that is named after
		// its service has no separate name, so its readiness always counts.
		_, isSharedName := slices.BinarySearchFunc(n.ready, h.Addr, netip.Addr.Compare)
		h.Unready = isSharedName || slices.Contains(h.Services, h.Name)
	}
	machine := z.states[h.Node]
	machine.Draining = z.machines[h.Node].Leaving
	return RankReplica(&h, machine)
}
