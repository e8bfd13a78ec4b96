package node

import (
	"context"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/bootstrap"
)

// awaitCluster returns when the data directory has a cluster.
func (n *Node) awaitCluster(ctx context.Context) error {
	if chans.Closed(n.Initialized) {
		return nil
	}
	if lost := n.Lost(); lost != nil {
		n.setPhase(lost.Error())
	} else if n.IsRouter() {
		n.setPhase("waiting for `stellar cluster join`")
		n.log.Info("no cluster yet: waiting for `stellar cluster join`")
	} else if n.local.JoinsByItself() {
		n.applyToListed(ctx)
	} else if n.opts.Config.Init {
		spec := n.local.Joiner.Unattended()
		spec.AllowFrom = n.opts.Config.InitAllowFrom
		return n.local.Init(ctx, spec)
	} else if len(n.opts.Config.Cluster.Join) > 0 {
		n.setPhase("this machine has left its cluster; " + n.RejoinHint())
		n.log.Info("this machine has left its cluster: waiting for `stellar cluster join`")
	} else {
		n.setPhase("waiting for `stellar cluster init` or `stellar cluster join`")
		n.log.Info("no cluster yet: waiting for `stellar cluster init` or `stellar cluster join`")
	}
	if !chans.Wait(ctx, n.Initialized) {
		return ctx.Err()
	}
	return nil
}

// applyToListed founds or joins the cluster that the configuration lists. Until then, the node's phase says what is missing.
func (n *Node) applyToListed(ctx context.Context) {
	report := func(reason error) {
		text := bootstrap.Describe(reason)
		n.setPhase(text)
		n.log.Info("no cluster yet: " + text)
	}
	isKernelFit := false // A kernel loses no features, so the probes end at the first success.
	checkKernel := func() (err error) {
		if !isKernelFit {
			err = n.requireKernel(0)
			isKernelFit = err == nil
		}
		return err
	}
	n.setPhase("asking the machines in cluster.join")
	n.local.Apply(ctx, checkKernel, report)
	n.joins.restart()
}
