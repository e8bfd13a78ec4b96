package compose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/project"
)

// Record assigns the services chosen by Select to this machine, by updating the machine's placement record. Call it
// after Create.
//
// Commands on two machines may claim the same service at the same time. To detect this race, Record first publishes its
// own claim, and then rereads the other machines' records. If the cluster has a leader, at least one of the two
// commands sees the conflict. That command withdraws its claim and fails before it starts any container.
func (c *Cluster) Record(ctx context.Context, cl *client.Client) error {
	if err := c.save(ctx, cl, c.change); err != nil {
		return err
	}
	unclaimed := filter(c.change.Add, func(name string) bool { return c.before.Verdict(project.Service{Name: name}) == workload.Adopted })
	expectsPeers := c.Local.Split() || c.Line.Switch("join")
	if len(unclaimed) == 0 || !expectsPeers {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	all, err := cl.Placements(ctx)
	if err != nil {
		return err
	}
	now := newLocalServices(c.Plan, c.Line, all)
	now.resolve(c.Local.command)
	for _, name := range unclaimed {
		if err := c.refuseRivalClaim(name, now); err != nil {
			return cmp.Or(cl.ChangePlacement(ctx, c.withdrawal(now)), err)
		}
	}
	if now.Split() && !c.Local.Split() {
		return cl.ChangePlacement(ctx, now.project.Change())
	}
	return nil
}

// refuseRivalClaim returns an error if another machine has just claimed the service too, unless the user wants replicas.
func (c *Cluster) refuseRivalClaim(service string, now *LocalServices) error {
	home := now.machinesOf(service)
	if home == "" {
		return nil
	}
	named := c.Line.Services()
	isDependency := len(named) > 0 && !slices.Contains(named, service)
	hasUnwantedCopy := slices.ContainsFunc(now.project.HomeOf(service), func(node string) bool { return !now.project.WantsReplicaOn(node, service) })
	refusal := api.Errorf(api.CodeConflict, "another command has just assigned the service %s to %s; nothing was started here", service, home)
	switch {
	case isDependency:
		return refusal.WithHint("repeat this command, which then uses " + service + " on " + home)
	case !c.Local.keepsData(service):
	case hasUnwantedCopy:
		return refusal.WithHint(fmt.Sprintf("to run it here instead, type `stellar compose down %s` there, and then `%s %s` here",
			service, c.Local.upCommand(), strings.Join(union(c.change.Add), " ")))
	default:
		c.Env.Warn(separateDataWarning, service, home)
	}
	return nil
}

// withdrawal returns a change that resets this machine's service list to its state before the command.
func (c *Cluster) withdrawal(now *LocalServices) api.PlacementChange {
	own, change := c.before.Own, now.project.Change()
	change.Replace, change.Add, change.Named, change.Remove = true, own.Services, own.Named, own.Removed
	change.Volumes = filter(own.Services, c.Local.keepsData)
	return change
}
