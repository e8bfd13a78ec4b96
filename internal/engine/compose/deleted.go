package compose

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// This file cleans up after the user deletes a service from the compose file. Docker and nerdctl then reject the
// service's name. But the name is still in this machine's saved service list, so Stellar's DNS keeps it reserved.

func (s *LocalServices) deleted() []string { return filter(s.own.Services, s.isDeleted) }

// findLeftovers sets c.Local.leftovers. A leftover is a service that was deleted from the compose file, but will still
// have containers after this command.
func (c *Cluster) findLeftovers(ctx context.Context) error {
	if len(c.Local.deleted()) == 0 || c.Line.Switch("remove-orphans") {
		return nil
	}
	existing, err := c.Services(ctx)
	c.Local.leftovers = filter(c.Local.deleted(), func(name string) bool { return slices.Contains(existing, name) })
	return err
}

// ForgetDeleted drops obsolete services from this machine's saved service list. A service is obsolete once both its
// compose file entry and its containers are gone. ForgetDeleted is the last step of `up`.
func (c *Cluster) ForgetDeleted(ctx context.Context, cl *client.Client) {
	s, gone := c.Local, c.Local.deleted()
	// Keep the old name of a renamed service until some machine claims the new name. The old entry tells other machines
	// where the data is.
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
	gone = without(gone, existing)
	if err != nil || len(gone) == 0 { // After an error, the next `up` tries again.
		return
	}
	// Drop the obsolete services by saving a new service list without them. PlacementChange.Remove would also record
	// that the user does not want them on this machine. That mark would still apply if the user later put them back
	// into the compose file.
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
		if err := c.Remove(ctx, c.Local.deleted()); err != nil {
			return err
		}
	}
	if leftovers := c.Local.leftovers; len(leftovers) > 0 {
		c.Env.Warn("the file no longer has %s; --remove-orphans removes the containers", strings.Join(leftovers, ", "))
	}
	c.ForgetDeleted(ctx, cl)
	return nil
}

// RemoveDeleted handles `down SERVICE…` for services that were deleted from the compose file. Docker and nerdctl would
// reject that command.
//
// RemoveDeleted returns false and does nothing unless every SERVICE meets both conditions:
//   - The service is no longer in the compose file.
//   - The service still has a container here, or is still assigned to this machine.
func (c *Cluster) RemoveDeleted(ctx context.Context) (bool, error) {
	named := c.Line.Args
	if len(named) == 0 || slices.ContainsFunc(named, c.Plan.isService) {
		return false, nil
	}
	existing, err := c.Services(ctx)
	if err != nil || len(without(named, union(existing, c.Local.Here()))) > 0 {
		return false, err
	}
	return true, c.Remove(ctx, named)
}
