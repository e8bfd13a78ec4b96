package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
)

// Agent knows the containers.
type Agent interface {
	// Settled is closed when all containers have been looked at once.
	Settled() <-chan struct{}
	Knows(o ipam.Owner) bool
}

// Cluster is the replicated state.
type Cluster interface {
	View(func(*ipam.State))
	// Reclaiming reports whether no subnet is handed out, after a restore.
	Reclaiming() bool
}

// Leases is about addresses, subnets and members.
func Leases(m *networks.Manager, a Agent, c Cluster) prometheus.Collector {
	return collector(func(s scrape) {
		h, provisional := m.Default(), 0
		for _, u := range m.Usage() {
			provisional += u.Provisional
		}
		n := h.Counts()
		for state, count := range map[string]int{
			"bound": n.Bound, "attached": n.Attached, "cooling": n.Cooling, "free": n.Free, "reserved": n.Reserved,
		} {
			s.gauge("stellar_ipam_addresses", "Addresses of this node's subnet of `default` by state; they add up to the subnet.", float64(count), "state", state)
		}
		s.gauge("stellar_ipam_provisional_leases", "Bound and attached addresses that no leader has confirmed.", float64(provisional))
		s.gauge("stellar_ipam_leaks", "Addresses held by containers that this node does not know; see `stellar ipam check`.", float64(leaks(m, a)))
		alone, halted := h.Status()
		s.truth("stellar_ipam_alone", "1 while leases are provisional because there is no leader.", alone)
		s.truth("stellar_ipam_halted", "1 when this node binds no new address: it is fenced, its state has stopped, or its journal cannot be written.", halted != nil)
		bytes, records := h.JournalSize()
		s.gauge("stellar_journal_bytes", "Size of the journal of leases.", float64(bytes))
		s.gauge("stellar_journal_records", "Approximate number of records in the journal.", float64(records))
		s.truth("stellar_reclaiming", "1 while no subnet is handed out after a restore or a recovery.", c.Reclaiming())
		cluster(s, c)
	})
}

// cluster counts subnets and members.
func cluster(s scrape, c Cluster) {
	subnets := map[ipam.SubnetState]int{}
	nodes := map[string]int{api.NodeReady: 0, api.NodeDraining: 0}
	capacity := 0
	used := map[string]int{}
	c.View(func(s *ipam.State) {
		if network, ok := s.Network(ipam.DefaultNetwork); ok {
			capacity = int(network.SubnetCount())
		}
		for sub := range s.Subnets() {
			if used[sub.Network] += s.Usage(sub.SubnetKey).Used; sub.Network == ipam.DefaultNetwork {
				subnets[sub.State]++
			}
		}
		for m := range s.Nodes() {
			switch {
			case m.Removed: // its tombstone stays for ever
			case m.Draining:
				nodes[api.NodeDraining]++
			default:
				nodes[api.NodeReady]++
			}
		}
	})
	s.gauge("stellar_ipam_subnets_capacity", "Subnets that the network `default` is divided into.", float64(capacity))
	for state, count := range map[string]int{
		"held": subnets[ipam.Held], "quarantined": subnets[ipam.Quarantined], "free": capacity - subnets[ipam.Held] - subnets[ipam.Quarantined],
	} {
		s.gauge("stellar_ipam_subnets", "Subnets of the network `default` by state, as this node's replica has them.", float64(count), "state", state)
	}
	for network, count := range used {
		s.gauge("stellar_network_addresses", "Addresses in use in the cluster by network, as this node's replica has them.", float64(count), "network", network)
	}
	for status, count := range nodes {
		s.gauge("stellar_nodes", "Members of the cluster by status, as this node's replica has them.", float64(count), "status", status)
	}
}

// leaks counts the leases whose owners the agent does not know, after it has looked
// at all containers once.
func leaks(m *networks.Manager, a Agent) (n int) {
	if !chans.Closed(a.Settled()) {
		return 0
	}
	for _, l := range m.All() {
		if !a.Knows(l.Owner) {
			n++
		}
	}
	return n
}
