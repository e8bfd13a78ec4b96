package service

import (
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
)

// SilentAgent returns the finding for a node whose agent does not answer. The results of the peer monitor decide the
// fix, because restarting the agent helps only on a machine that runs.
func SilentAgent(node string, peer monitor.Peer) cause.Finding {
	found := cause.Finding{Code: cause.AgentDown, Message: "the agent of node " + node + " does not answer", Mend: cause.FixPeer(node)}
	switch {
	case peer.RelayDown:
		found.Message += ", and neither does its relay " + peer.Relay
		found.Mend = cause.FixPeer(peer.Relay)
	case peer.State == monitor.Dead:
		found.Message += ", and neither does its machine"
	case peer.State == monitor.Alive:
		found.Mend = cause.FixPeerAgent(node)
	}
	return found
}
