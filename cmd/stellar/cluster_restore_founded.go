package main

import (
	"context"
	"fmt"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
)

// replaceFounded deletes the cluster that a reinstalled founder has created by itself, so that the backup can take its place.
// It does nothing unless this machine is that cluster's only member.
func (c *clusterRestore) replaceFounded(ctx context.Context, cl *client.Client, cfg config.Config) error {
	if cfg.Cluster.Founder == "" || *c.set["data-dir"] != "" {
		return nil
	}
	asking, cancelAsking := context.WithTimeout(ctx, callTimeout)
	defer cancelAsking()
	status, statusErr := cl.Status(asking)
	_, alone, nodesErr := thisNode(asking, cl)
	isReplaceable := statusErr == nil && nodesErr == nil && alone // Otherwise the restore itself names the obstacle.
	if !isReplaceable || status.Cluster == c.backup.Info.Cluster {
		return nil
	}
	if err := c.app.confirm(fmt.Sprintf("delete cluster %.12s, whose only member is this machine, and restore the backup in its place", status.Cluster)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := cl.ResetNode(ctx); err != nil {
		return err
	}
	return c.app.awaitReset(ctx, cl)
}
