package main

import (
	"context"
	"fmt"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
)

// replaceFounded resets a member of the cluster that reinstalled machines have created by themselves, so that the backup
// can take its place. It does nothing unless this machine is the founder and only member, or has heard of another cluster.
func (c *clusterRestore) replaceFounded(ctx context.Context, cl *client.Client, cfg config.Config) error {
	if len(cfg.Cluster.Join) == 0 || *c.set["data-dir"] != "" {
		return nil
	}
	asking, cancelAsking := context.WithTimeout(ctx, callTimeout)
	defer cancelAsking()
	status, statusErr := cl.Status(asking)
	_, alone, nodesErr := thisNode(asking, cl)
	if statusErr != nil || nodesErr != nil || status.Cluster == c.backup.Info.Cluster {
		return nil // The restore itself names the obstacle.
	}
	var action string
	switch {
	case alone && cfg.Cluster.Founder != "":
		action = "delete cluster %.12s, whose only member is this machine, and restore the backup in its place"
	case hasRival(status):
		action = "replace this machine's state of cluster %.12s with the backup (afterwards, type `stellar agent reset` on that cluster's other members)"
	default:
		return nil
	}
	if err := c.app.confirm(fmt.Sprintf(action, status.Cluster)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := cl.ResetNode(ctx); err != nil {
		return err
	}
	return c.app.awaitRestart(ctx, cl)
}
