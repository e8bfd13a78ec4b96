package node

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/config"
)

// guardedPorts returns the agent's TCP listeners that no container may reach.
func (n *Node) guardedPorts() []netip.AddrPort {
	c := n.opts.Config
	isOpen := func(p netip.AddrPort) bool { return p == c.MetricsListen && containersReadMetrics(c) }
	return slices.DeleteFunc(n.agentPorts(), isOpen)
}

// containersReadMetrics reports whether the operator has named an address in a network for the metrics. Containers may
// then read the metrics, as the other machines of that network do. A wildcard stays closed to containers, because it
// includes the containers' gateways, whether or not the operator has thought of them.
func containersReadMetrics(c config.Config) bool {
	addr := c.MetricsListen.Addr().Unmap()
	return addr.IsValid() && !addr.IsLoopback() && !addr.IsUnspecified()
}

// guardedMetricsPort returns the port of the other nodes' metrics, if this node's containers must not reach that port.
// The other nodes are assumed to be configured like this node.
func guardedMetricsPort(c config.Config) (port uint16, isGuarded bool) {
	return c.MetricsListen.Port(), c.MetricsListen.Addr().Unmap().IsUnspecified()
}
