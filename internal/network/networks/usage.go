package networks

import (
	"net/netip"

	"stellar.io/stellar/raftstore/holder"
)

// Usage counts the addresses of this node's subnet in one network.
type Usage struct {
	Network string
	Subnet  netip.Prefix
	holder.Counts
}

// Usage returns the address counts for each of this node's subnets, starting with the default network.
func (m *Manager) Usage() (out []Usage) {
	for _, a := range m.allocators() {
		out = append(out, Usage{Network: a.network.Name, Subnet: a.network.Subnet.Prefix, Counts: a.Counts()})
	}
	return out
}
