package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/ipam"
)

// An exit belongs to a network's name, and outlives that network. This file finds the exits that no longer apply to the
// containers for which the user has set them.

// storedExit is an exit with the state of its network.
type storedExit struct {
	ipam.Exit
	networkExists bool
	holdsSubnet   bool // This node has a subnet in the network.
	used          int  // the network's addresses in use, on all nodes
}

func storedExits(s *ipam.State, self ipam.NodeID) (all []storedExit) {
	for _, exit := range s.Exits() {
		e := storedExit{Exit: exit}
		_, e.networkExists = s.Network(e.Network)
		_, e.holdsSubnet = s.SubnetIn(e.Network, self)
		for node := range s.Nodes() {
			for subnet := range s.SubnetsOf(node.ID) {
				if subnet.Network == e.Network {
					e.used += s.Usage(subnet.SubnetKey).Used
				}
			}
		}
		all = append(all, e)
	}
	return all
}

// unappliedExits returns at most one finding for each exit whose network the user has disconnected, renamed or deleted.
func (b *Backend) unappliedExits(ctx context.Context, p *parts) (findings []cause.Finding) {
	var all []storedExit
	var server string
	var isRecovering bool
	p.View(func(s *ipam.State) {
		all, server = storedExits(s, b.id.ID), cmp.Or(serverFor(s, b.id.ID), b.id.Name)
		_, isRecovering = s.Generation()
	})
	if len(all) == 0 {
		return nil
	}
	inDocker, lost := b.dockerNetworks(ctx), lostExits(ctx, p, all)
	for _, e := range all {
		plain := slices.IndexFunc(inDocker, e.isBypassedBy)
		renamed := slices.IndexFunc(lost, func(l compose.LostExit) bool { return l.FormerNetwork == e.Network })
		switch {
		case plain >= 0 && e.Node != b.id.Name:
			findings = append(findings, e.bypassed(inDocker[plain].Name))
		case renamed >= 0 && e.Node != b.id.Name:
			findings = append(findings, cause.Finding{
				Code: cause.ExitBypassed, Severity: cause.Warning, Subject: lost[renamed].Network,
				Message: lost[renamed].Message(), Mend: lost[renamed].Fix("node " + server),
			})
		case !e.networkExists && !isRecovering: // During a recovery, the nodes still report the networks that the backup lacks.
			findings = append(findings, cause.Finding{
				Code: cause.ExitUnused, Severity: cause.Warning, Subject: e.Network,
				Message: fmt.Sprintf("network %s no longer exists, but its exit %s is still set, and will apply to a new network of that name", e.Network, e.Node),
				Mend:    fmt.Sprintf("if no container will need that exit again: on node %s: stellar network set %s --exit none", server, e.Network),
			})
		}
	}
	return findings
}

// isBypassedBy reports whether a plain Docker network with running containers has the name of the exit's network. Such a
// network appears if Docker alone recreates a project after `stellar network rm`, or if the network is returned to Docker.
func (e storedExit) isBypassedBy(n api.DockerNetwork) bool {
	return n.State == api.DockerPlain && len(n.Containers) > 0 && cmp.Or(n.Network, compose.NetworkName(n.Name)) == e.Network
}

func (e storedExit) bypassed(dockerNetwork string) cause.Finding {
	f := cause.Finding{
		Code: cause.ExitBypassed, Subject: dockerNetwork,
		Message: fmt.Sprintf("the Docker network %s is not connected to Stellar, so it does not use the exit %s of network %s", dockerNetwork, e.Node, e.Network),
		Mend:    fmt.Sprintf("`stellar docker connect %s`; or, on a control node: `stellar network set %s --exit none`", dockerNetwork, e.Network),
	}
	if e.networkExists && !e.holdsSubnet {
		f.Mend = fmt.Sprintf("if it belongs to that network: `stellar docker connect --join %s`; otherwise give its project another name", dockerNetwork)
		f.Severity = cause.Warning // The network may be unrelated to the other nodes' network of that name.
	}
	return f
}

// lostExits returns the exits that this node's running projects seem to have had under another name.
func lostExits(ctx context.Context, p *parts, all []storedExit) (lost []compose.LostExit) {
	if !slices.ContainsFunc(all, func(e storedExit) bool { return e.used == 0 }) {
		return nil
	}
	var networks []api.Network
	for _, e := range all {
		networks = append(networks, api.Network{Name: e.Network, Exit: e.Node, Used: e.used})
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	placements := p.Networks.Placements()
	for _, project := range runningProjects(p.Directory.Read(ctx, nil).All()) {
		lost = append(lost, project.LostExits(placements, networks)...)
	}
	return lost
}

// runningProjects describes the compose projects that have a running container, sorted by name.
func runningProjects(containers []directory.Container) (projects []compose.Successor) {
	byProject := map[string][]directory.Container{}
	for _, c := range containers {
		if c.Service != "" {
			byProject[c.Project] = append(byProject[c.Project], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byProject)) {
		if !slices.ContainsFunc(byProject[name], func(c directory.Container) bool { return c.Running }) {
			continue
		}
		project := compose.Successor{Project: name}
		for _, c := range byProject[name] {
			project.Services = append(project.Services, c.Service)
			project.Directory = c.Labels["com.docker.compose.project.working_dir"]
			for _, network := range c.Networks { // For nerdctl, the engine's name follows from Stellar's name.
				engineName := cmp.Or(c.DockerNetworks[network], strings.Replace(network, name+"-", name+"_", 1))
				project.Networks = append(project.Networks, engineName)
			}
			project.Networks = append(project.Networks, c.PlainNetworks...)
			project.PlainNetworks = append(project.PlainNetworks, c.PlainNetworks...)
		}
		project.Services = slices.Compact(slices.Sorted(slices.Values(project.Services)))
		projects = append(projects, project)
	}
	return projects
}
