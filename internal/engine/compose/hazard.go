package compose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/project"
)

// A hazard is a warning about a configuration that works on one host, but breaks when the project is split across
// machines. The warning names the affected services and suggests a fix.

// fileHazards returns sorted warnings about compose settings that do not work across machines: shared data,
// volumes_from, shared namespaces and fixed addresses. It checks the local services, and the jobs that are scheduled
// beside them, against the services on other machines.
func (s *LocalServices) fileHazards(local []string) []string {
	local = union(local, without(s.jobsBeside(local), s.Unscheduled()))
	local, remote := filter(local, s.whole.Has), filter(s.whole.Services(nil, false), s.OnlyElsewhere)
	// `compose run SERVICE` starts a container here even if SERVICE belongs to another machine. Such a service is in
	// both lists, so treat it as local only.
	remote = without(remote, local)
	var hazards []string
	for _, here := range local {
		for _, there := range remote {
			hazards = slices.Concat(hazards, s.sharedData(here, there), s.borrowedVolumes(here, there), s.borrowedVolumes(there, here))
			hazards = slices.Concat(hazards, s.borrowedNamespaces(here, there), s.borrowedNamespaces(there, here))
		}
		hazards = append(hazards, s.fixedAddresses(here, remote)...)
	}
	for _, there := range remote {
		hazards = append(hazards, s.fixedAddresses(there, local)...)
	}
	return union(hazards)
}

// Hazards returns the warnings about the compose file for all of this machine's services.
func (s *LocalServices) Hazards() []string { return s.fileHazards(s.Here()) }

// RecordedHazards is the fallback for LocalServices.Hazards when the compose file is unreadable. It returns the warnings that `up`
// has recorded, except for warnings about services that have since moved.
func RecordedHazards(p project.Project) []string {
	var remote []string
	for _, peer := range p.Peers() {
		remote = append(remote, filter(peer.Services, p.OnlyElsewhere)...)
	}
	return filter(cmp.Or(p.Own.Source, &api.ProjectSource{}).Hazards, func(hazard string) bool {
		isMentioned := func(service string) bool { return strings.Contains(" "+hazard, " "+service+" on ") }
		return slices.ContainsFunc(p.Own.Services, isMentioned) && slices.ContainsFunc(remote, isMentioned)
	})
}

// SplitHazard separates the problem in a warning from the suggested fix.
func SplitHazard(hazard string) (problem, fix string) {
	problem, fix, _ = strings.CutLast(hazard, "; ")
	return problem, fix
}

// sameProblem returns a function that reports whether another warning describes the same problem as hazard. A warning
// has the form "PROBLEM; SUGGESTED FIX". Only the first part is compared, because another release may have worded the
// fix differently.
func sameProblem(hazard string) func(string) bool {
	problem, _ := SplitHazard(hazard)
	return func(other string) bool { return strings.HasPrefix(other, problem+"; ") }
}

// located returns "SERVICE on MACHINE" for use in a message.
func (s *LocalServices) located(service string) string {
	if s.OnlyElsewhere(service) && !slices.Contains(s.line.Services(), service) {
		return service + " on " + s.machinesOf(service)
	}
	return service + " on this machine"
}

func (s *LocalServices) sharedData(here, there string) (hazards []string) {
	for _, mount := range s.whole.sharedMounts(here, there) {
		hazards = append(hazards, fmt.Sprintf("%s and %s share the %s, but each machine has its own copy; run both services on one machine, keep the files on a file server, or mount them with :ro if neither service writes to them",
			s.located(here), s.located(there), mount.title))
	}
	return hazards
}

func (s *LocalServices) borrowedVolumes(consumer, provider string) []string {
	for _, entry := range s.whole.services[consumer].Config.VolumesFrom {
		reference, isContainer := strings.CutPrefix(entry, "container:")
		name, _, _ := strings.Cut(reference, ":")
		if isContainer {
			name = s.whole.ServiceOf(name)
		}
		if name == provider {
			return []string{fmt.Sprintf("%s has volumes_from %s, which cannot work across machines; run both services on one machine", s.located(consumer), s.located(provider))}
		}
	}
	return nil
}

func (s *LocalServices) borrowedNamespaces(consumer, provider string) (hazards []string) {
	for _, key := range []string{"ipc", "network_mode", "pid"} {
		if s.whole.services[consumer].Config.Keys[key] == "service:"+provider {
			hazards = append(hazards, fmt.Sprintf("%s shares a namespace with %s through the setting %s, which cannot work across machines; run both services on one machine",
				s.located(consumer), s.located(provider), key))
		}
	}
	return hazards
}

// fixedAddresses warns when clients on other machines cannot reach a service's fixed IP address. `clients` lists the
// services on those machines. A client is ignored unless it is in the same network as the address.
func (s *LocalServices) fixedAddresses(service string, clients []string) (hazards []string) {
	planned := s.whole.services[service]
	for _, n := range planned.Networks {
		options := planned.Config.Networks[n.Key]
		address := cmp.Or(options.IPv4Address, options.IPv6Address)
		// With nerdctl, Stellar assigns the fixed addresses in an `external` network, using the IP label. Other machines
		// can reach these addresses, so no warning is needed.
		isRouted := n.External && planned.Labels[labels.IP+"."+n.Name] != ""
		var affected []string
		for _, name := range clients {
			if slices.Contains(s.whole.services[name].Networks, n) {
				affected = append(affected, s.located(name))
			}
		}
		if address != "" && !isRouted && len(affected) > 0 {
			hazards = append(hazards, fmt.Sprintf("%s has the fixed address %s, which %s cannot reach; connect to the name %s instead and delete the fixed address, or run the services on one machine",
				s.located(service), address, strings.Join(affected, " and "), service))
		}
	}
	return hazards
}

// plainHazards returns warnings about two mistakes:
//   - The user passed --join, but the project was not found on any other machine.
//   - Another machine runs some of the project's services on plain Docker or nerdctl, outside Stellar's networks.
func (c *Cluster) plainHazards(ctx context.Context, cl *client.Client) (hazards []string) {
	s := c.Local
	if c.Line.Switch("join") && !s.Split() && !s.offline {
		return s.nothingToJoin(c.networks(ctx, cl))
	}
	// p.Running lists a peer's services that have a Stellar address. If that covers every service of every peer, none
	// of them runs outside Stellar's networks. There is then no need to ask the peers about their containers.
	if !slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return len(without(p.Services, p.Running)) > 0 }) {
		return nil
	}
	instances, _ := c.instances(ctx, cl) // If this query fails, only the warnings are lost.
	for _, peer := range s.project.Peers() {
		var plain []string
		for _, i := range instances {
			needsNetwork := s.whole.Has(i.Service) && len(s.whole.services[i.Service].Networks) > 0
			isPlain := i.PlainEngine && i.State == api.ServiceRunning
			// i.Copy is set if this peer runs an extra copy of another machine's service. Leave such a copy out of the
			// warning, because the suggested command would assign the service to this peer permanently.
			isRecordedThere := i.Node == peer.Node && i.Copy == ""
			if isPlain && needsNetwork && isRecordedThere {
				plain = append(plain, i.Service)
			}
		}
		if len(plain) > 0 {
			hazards = append(hazards, fmt.Sprintf("%s runs %s on plain Docker or nerdctl, which this machine cannot reach; in the project's folder there, type `stellar compose up -d --join %s`",
				peer.Node, strings.Join(union(plain), ", "), strings.Join(filter(union(plain, peer.Services), s.whole.Has), " ")))
		}
	}
	return hazards
}

// nothingToJoin returns a warning that --join did not find the project on any other machine. It returns nil if the flag
// may have been meant for another project's network.
func (s *LocalServices) nothingToJoin(existing []api.Network) []string {
	// Ignore the error, because it may concern a service that this command does not start. The engine later calls
	// Plan.Select with just the services to start, and reports any error then.
	need, _ := s.plan.Select(s.plan.Services(nil, false))
	for _, n := range need.Networks {
		have, _ := NetworkNamed(existing, n.Name)
		isForeign := have.Project != "" && have.Project != s.plan.Project
		mayExplainJoin := !n.External || !s.hasOwnNetworks()
		if isForeign && mayExplainJoin {
			return nil
		}
	}
	var others []string
	for _, p := range s.all {
		inUse := len(p.Services) > 0 || project.Of(p, s.all).IsActive()
		if p.Project != s.plan.Project && inUse && !project.IsPlaceholder(p.Project) {
			others = append(others, p.Project+" on "+p.Node)
		}
	}
	return []string{fmt.Sprintf("--join: no other machine has the project %s, so it is only here. If another machine runs it on plain Docker, this machine cannot reach it "+
		"until you type `stellar compose up -d --join` there, followed by that machine's services. Other projects: %s. A project is named after its folder; -p chooses another name",
		s.plan.Project, cmp.Or(strings.Join(others, ", "), "none"))}
}
