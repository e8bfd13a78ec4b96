package compose

import (
	"context"
	"slices"

	"stellar.io/stellar/api/client"
)

// This file handles a project with only external networks, in one of which another machine runs a project of the same
// name. The two stay apart until the user passes --join.

// findOwnNetworks treats an external network as the project's own if it belongs to a project of that name in the
// cluster. A subnet in such a network makes this machine a member, and therefore needs --join.
func (c *Cluster) findOwnNetworks(ctx context.Context, cl *client.Client) {
	s := c.Local
	if s.command.OwnNetworks || !s.project.MaySplit() {
		return
	}
	existing := c.networks(ctx, cl)
	isOwn := func(name string) bool {
		n, _ := NetworkNamed(existing, name)
		return n.Project == c.Plan.Project
	}
	if !s.Split() && slices.ContainsFunc(s.command.Networks, isOwn) {
		command, own := s.command, *s.own
		command.OwnNetworks = true
		s.resolve(command)
		s.own.Services = own.Services // Locate may have inferred them.
	}
}

// explainNamesake tells the user that the command does not join the other machine's project.
func (s *LocalServices) explainNamesake(d *decision) {
	if node, network := s.project.ExternalNamesake(); node != "" && !s.Split() {
		d.note("%s has its own project %s in the network %s. The two projects stay apart; --join would make them one.", node, s.plan.Project, network)
	}
}
