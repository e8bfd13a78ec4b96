package node

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/config"
)

// guardedPorts returns the agent's TCP listeners that no container may reach.
func (n *Node) guardedPorts() []netip.AddrPort {
	return slices.DeleteFunc(n.agentPorts(), func(p netip.AddrPort) bool { return p == n.opts.Config.OpenMetrics() })
}

// guardedMetricsPort returns the port of the other nodes' metrics, if this node's containers must not reach that port.
// The other nodes are assumed to be configured like this node.
func guardedMetricsPort(c config.Config) (port uint16, isGuarded bool) {
	return c.MetricsPort(), c.MetricsListen.Addr.Unmap().IsUnspecified()
}
