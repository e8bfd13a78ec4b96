package compose

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// This file handles a project with only external networks, in one of which another machine runs a project of the same
// name. The two may be one project, or may have been set up apart; see project.Project.JoinsByNetwork.

// tellNamesakesApart gives c.Local the facts about this machine that decide whether the command joins such a project.
// It reads them only if they matter.
func (c *Cluster) tellNamesakesApart(ctx context.Context) error {
	s := c.Local
	mayJoinByAccident := s.project.JoinsByNetwork() && s.project.MarksJoin() && !s.command.Join
	if !mayJoinByAccident || c.Namespace != dockerstate.Namespace {
		return nil
	}
	existing, err := c.Services(ctx)
	if err != nil {
		return err
	}
	if len(existing) == 0 && !s.own.Recorded {
		return nil
	}
	inDocker, err := c.listDocker(ctx)
	if err != nil {
		return fmt.Errorf("find out whether the project %s shares a connected network with another machine: %w", c.Plan.Project, err)
	}
	s.useDocker(inDocker, len(existing) > 0)
	return nil
}

// listDocker asks the agent for this machine's Docker networks.
func (c *Cluster) listDocker(ctx context.Context) ([]api.DockerNetwork, error) {
	cl, err := c.Env.Dial()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	inDocker, err := cl.ListDocker(ctx, "")
	if api.CodeOf(err) == api.CodeConflict { // The agent is too old to have connected networks.
		return nil, nil
	}
	return inDocker, err
}

// useDocker decides again which machines share the project, given the state of Docker on this machine.
func (s *LocalServices) useDocker(inDocker []api.DockerNetwork, hasContainers bool) {
	command := s.command
	command.HasContainers, command.Docker = hasContainers, map[string]api.DockerNetworkState{}
	for _, n := range s.externalNetworks() {
		if i := slices.IndexFunc(inDocker, func(d api.DockerNetwork) bool { return d.Name == n.Source }); i >= 0 {
			command.Docker[n.Name] = inDocker[i].State
		}
	}
	s.resolve(command)
}

func (s *LocalServices) externalNetworks() []Network {
	need, _ := s.plan.Select(s.plan.Services(nil, false)) // A later step reports the errors that concern the command.
	return filter(need.Networks, func(n Network) bool { return n.External })
}

// networkToConnect returns Docker's name of the plain network in which another machine runs a project of the same name,
// or "". Once that network is connected, the two projects stay apart.
func (s *LocalServices) networkToConnect() string {
	_, shared := s.project.ExternalNamesake()
	for _, n := range s.externalNetworks() {
		if n.Name == shared && s.command.Docker[shared] == api.DockerPlain {
			return n.Source
		}
	}
	return ""
}

// explainNamesake tells the user whether the command joins the other machine's project.
func (s *LocalServices) explainNamesake(d *decision) {
	switch node, network := s.project.ExternalNamesake(); {
	case node == "" || s.command.Join:
	case !s.Split():
		d.note("%s has its own project %s in the network %s. The two projects stay apart; --join would make them one.", node, s.plan.Project, network)
	case s.project.MarksJoin():
		d.note("This machine joins the project %s of %s, because both use the network %s.", s.plan.Project, node, network)
	}
}
