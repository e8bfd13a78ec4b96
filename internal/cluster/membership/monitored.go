package membership

import "stellar.io/stellar/internal/cluster/monitor"

// Monitored returns what the peer monitor knows about the other nodes. It never blocks.
func (n *Self) Monitored() monitor.Snapshot {
	if n.opts.Monitored == nil {
		return nil
	}
	return n.opts.Monitored()
}
