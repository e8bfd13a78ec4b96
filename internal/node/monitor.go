package node

import "stellar.io/stellar/internal/monitor"

// peers returns the peer monitor's latest snapshot. It never blocks.
func (n *Node) peers() monitor.Snapshot {
	if s := n.monitored.Load(); s != nil {
		return *s
	}
	return nil
}
