package node

import (
	"context"

	"stellar.io/stellar/internal/cluster/bootstrap"
)

// applyToListed founds or joins the cluster that the configuration lists. Until then, the node's phase says what is missing.
func (n *Node) applyToListed(ctx context.Context) {
	report := func(reason error) {
		text := bootstrap.Describe(reason)
		n.setPhase(text)
		n.log.Info("no cluster yet: " + text)
	}
	if err := n.requireKernel(0); err != nil {
		report(err)
		return
	}
	n.setPhase("asking the machines in cluster.join")
	n.local.Apply(ctx, report)
	n.joins.restart()
}
