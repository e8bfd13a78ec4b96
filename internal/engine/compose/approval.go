package compose

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
)

// consent is the part of a selection of services that the user has yet to confirm.
type consent struct {
	actions []string // Each action completes the question "Really …?".
	copies  []string // the services that will start here without their data, which is on another machine
}

// announce prints the notes and warnings in d, followed by the hazards. A hazard is a warning about a setting that does
// not work across machines. Approve will ask the user to confirm in two cases:
//   - The command would start a second copy of a service with a volume.
//   - A hazard is not yet in `accepted`.
func (c *Cluster) announce(d decision, hazards, accepted []string) {
	for _, note := range d.notes {
		c.Env.Say("%s", note)
	}
	for _, warning := range slices.Concat(d.warnings, hazards) {
		c.Env.Warn("%s", warning)
	}
	isNew := func(hazard string) bool { return !slices.ContainsFunc(accepted, sameProblem(hazard)) }
	switch {
	case len(d.copies) > 0:
		c.pending = consent{actions: []string{"start a second copy of " + strings.Join(d.copies, ", ")}, copies: d.copies}
	case slices.ContainsFunc(hazards, isNew):
		c.pending = consent{actions: []string{"run " + cmp.Or(strings.Join(d.services, ", "), "the project") + " on this machine"}}
	}
}

// Approve asks the user one question, about the services that Select has chosen and about the caller's
// actions. A later call does not repeat the part about the services. A dry run asks nothing.
//
// A refusal must precede the question. So call Approve after all other checks, and pass the networks that Create will
// get. If the cluster would refuse these networks, Approve returns that error instead of asking.
func (c *Cluster) Approve(ctx context.Context, cl *client.Client, networks []Network, actions []string) error {
	actions = slices.Concat(c.pending.actions, actions)
	if len(actions) == 0 || c.Line.Switch("dry-run") {
		return nil
	}
	if err := c.checkNetworks(ctx, cl, networks); err != nil {
		return err
	}
	if err := c.Env.ConfirmAll(actions); err != nil {
		return err
	}
	copies := c.pending.copies
	c.pending = consent{}
	return c.acceptExisting(ctx, cl, copies)
}

// checkNetworks returns the error with which Create would refuse the networks. It changes nothing.
func (c *Cluster) checkNetworks(ctx context.Context, cl *client.Client, networks []Network) error {
	if len(networks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	existing, _, err := cl.Networks(ctx)
	if err != nil {
		return err
	}
	requests, err := c.planRequests(networks, existing)
	if err != nil {
		return err
	}
	return cl.CheckProjects(ctx, requests.specs)
}

// acceptExisting calls c.Record early if the user has chosen to keep local copies of other machines' services. copies
// lists these services, whose data is on another machine. Each must already have a local container, or nothing is
// recorded.
//
// Normally c.Record runs after steps that may need a Raft leader. Calling it first saves the user's choice even if the
// cluster has no leader.
func (c *Cluster) acceptExisting(ctx context.Context, cl *client.Client, copies []string) error {
	if len(copies) == 0 || c.Local.project.MarksJoin() {
		return nil
	}
	existing, err := c.Services(ctx)
	if err != nil || len(without(copies, existing)) > 0 {
		return err
	}
	return c.Record(ctx, cl)
}
