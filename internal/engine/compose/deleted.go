package compose

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// This file handles services that the user has deleted from the compose file, but that are still in this machine's
// recorded list of services. Docker and nerdctl reject the name of such a service. Stellar's DNS reserves the name
// until the service is removed from the list.

func (s *Share) deleted() []string { return filter(s.own.Services, s.isDeleted) }

// findLeftovers sets Share.leftovers to the services that were deleted from the compose file, but whose containers will
// still exist after this command.
func (c *Cluster) findLeftovers(ctx context.Context) error {
	if len(c.Share.deleted()) == 0 || c.Line.Switch("remove-orphans") {
		return nil
	}
	existing, err := c.Services(ctx)
	c.Share.leftovers = filter(c.Share.deleted(), func(name string) bool { return slices.Contains(existing, name) })
	return err
}

// ForgetDeleted is the last step of `up`. It removes from this machine's record the services that have neither an entry
// in the compose file nor a container. The old name of a renamed service stays until the new name is recorded, because
// the record tells other machines where the data is.
func (c *Cluster) ForgetDeleted(ctx context.Context, cl *client.Client) {
	s, gone := c.Share, c.Share.deleted()
	for _, name := range s.whole.Services(nil, false) {
		if len(gone) > 0 && !s.has(name) && s.machinesOf(name) == "" {
			gone = without(gone, []string{s.formerName(name)})
		}
	}
	changesRecord := c.Line.Verb == "up" && !c.Line.Switch("dry-run") && !s.offline
	if len(gone) == 0 || !changesRecord {
		return
	}
	existing, err := c.Services(ctx)
	if gone = without(gone, existing); err != nil || len(gone) == 0 { // After an error, the next `up` tries again.
		return
	}
	// Replace the whole list. PlacementChange.Remove would mark the services as removed by the user, which would keep them
	// off this machine if the user added them to the compose file again.
	kept := without(s.own.Services, gone)
	change := api.PlacementChange{Project: c.Plan.Project, Replace: true, Add: kept, Named: without(s.own.Named, gone), Volumes: filter(kept, s.keepsData)}
	if err := c.save(ctx, cl, change); err != nil {
		c.Env.Warn("cannot take %s off this machine: %v", strings.Join(gone, ", "), err)
		return
	}
	c.Env.Say("This machine no longer has %s, which left the file.", strings.Join(gone, ", "))
}

// UpWithoutServices runs instead of the engine's `up` when there is no service to start on this machine. It only cleans
// up the services that were deleted from the compose file.
func (c *Cluster) UpWithoutServices(ctx context.Context, cl *client.Client) error {
	if c.Line.Switch("remove-orphans") && !c.Line.Switch("dry-run") {
		if err := c.Remove(ctx, c.Share.deleted()); err != nil {
			return err
		}
	}
	if leftovers := c.Share.leftovers; len(leftovers) > 0 {
		c.Env.Warn("the file no longer has %s; --remove-orphans removes the containers", strings.Join(leftovers, ", "))
	}
	c.ForgetDeleted(ctx, cl)
	return nil
}

// RemoveDeleted handles `down SERVICE…` for services that were deleted from the compose file, whose names the engine
// would reject. It acts only if every named service is deleted, and is still recorded or has a container on this
// machine. It reports whether it handled the command.
func (c *Cluster) RemoveDeleted(ctx context.Context) (bool, error) {
	named := c.Line.Args
	if len(named) == 0 || slices.ContainsFunc(named, c.Plan.Has) {
		return false, nil
	}
	existing, err := c.Services(ctx)
	if err != nil || len(without(named, union(existing, c.Share.Here()))) > 0 {
		return false, err
	}
	return true, c.Remove(ctx, named)
}
