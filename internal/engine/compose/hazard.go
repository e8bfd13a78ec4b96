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
)

// A hazard is a warning about a configuration that works on one host, but breaks when the project is split across
// machines. The warning names the affected services and suggests a fix.

// fileHazards returns sorted warnings about the compose settings that cannot work between the local services and the
// services on other machines: shared data, volumes_from and fixed addresses.
func (s *Share) fileHazards(local []string) []string {
	local, remote := filter(local, s.whole.Has), filter(s.whole.Services(nil, false), s.OnlyElsewhere)
	// `compose run SERVICE` starts a container here even if SERVICE belongs to another machine. Such a service is in
	// both lists, so treat it as local only.
	remote = without(remote, local)
	var hazards []string
	for _, here := range local {
		for _, there := range remote {
			hazards = slices.Concat(hazards, s.sharedData(here, there), s.borrowedVolumes(here, there), s.borrowedVolumes(there, here))
		}
		hazards = append(hazards, s.fixedAddresses(here, remote)...)
	}
	for _, there := range remote {
		hazards = append(hazards, s.fixedAddresses(there, local)...)
	}
	return union(hazards)
}

// located returns "SERVICE on MACHINE" for use in a message.
func (s *Share) located(service string) string {
	if s.OnlyElsewhere(service) && !slices.Contains(s.line.Services(), service) {
		return service + " on " + s.machinesOf(service)
	}
	return service + " on this machine"
}

func (s *Share) sharedData(here, there string) (hazards []string) {
	for _, a := range s.whole.dataMounts(here) {
		for _, b := range s.whole.dataMounts(there) {
			inner, outer := a, b
			if len(a.source) < len(b.source) {
				inner, outer = b, a
			}
			overlap := outer.source != "" && isWithin(inner.source, outer.source)
			written := a.writable || b.writable
			if overlap && written && !inner.networked {
				hazards = append(hazards, fmt.Sprintf("%s and %s share the %s, but each machine has its own copy; run both services on one machine, or keep the files on a file server",
					s.located(here), s.located(there), inner.title))
			}
		}
	}
	return hazards
}

func (s *Share) borrowedVolumes(borrower, lender string) []string {
	for _, entry := range s.whole.services[borrower].Config.VolumesFrom {
		reference, isContainer := strings.CutPrefix(entry, "container:")
		name, _, _ := strings.Cut(reference, ":")
		if isContainer {
			name = s.whole.ServiceOf(name)
		}
		if name == lender {
			return []string{fmt.Sprintf("%s has volumes_from %s, which cannot work across machines; run both services on one machine", s.located(borrower), s.located(lender))}
		}
	}
	return nil
}

// fixedAddresses warns about the service's fixed IP addresses that other machines cannot reach. `clients` lists
// services that run on a different machine than this service. An address gets a warning only if a client is in the same
// network.
func (s *Share) fixedAddresses(service string, clients []string) (hazards []string) {
	planned := s.whole.services[service]
	for _, n := range planned.Networks {
		options := planned.Config.Networks[n.Key]
		address := cmp.Or(options.IPv4Address, options.IPv6Address)
		// One kind of fixed address is reachable from other machines: a nerdctl container's address in an `external`
		// network. Stellar assigns that address, as requested by the IP label.
		isRouted := n.External && planned.Labels[labels.IP+"."+n.Name] != ""
		var affected []string
		for _, name := range clients {
			if slices.Contains(s.whole.services[name].Networks, n) {
				affected = append(affected, s.located(name))
			}
		}
		if address != "" && !isRouted && len(affected) > 0 {
			hazards = append(hazards, fmt.Sprintf("%s has the fixed address %s, which %s cannot reach; connect to the name %s instead, or run the services on one machine",
				s.located(service), address, strings.Join(affected, " and "), service))
		}
	}
	return hazards
}

// plainHazards returns warnings about the project's services that other machines run outside Stellar's networks, or
// about a --join that found no project to join.
func (c *Cluster) plainHazards(ctx context.Context, cl *client.Client) (hazards []string) {
	s := c.Share
	if c.Line.Switch("join") && !s.Split() && !s.offline {
		return s.nothingToJoin(c.networks(ctx, cl))
	}
	// p.Running lists the peer's services that have a Stellar address. If every service of every peer has such an
	// address, no service runs outside Stellar's networks, and the query below is unnecessary.
	if !slices.ContainsFunc(s.peers, func(p api.Placement) bool { return len(without(p.Services, p.Running)) > 0 }) {
		return nil
	}
	instances, _ := c.instances(ctx, cl) // After an error the list is empty, and no warning is produced.
	for _, peer := range s.peers {
		var plain []string
		for _, i := range instances {
			needsNetwork := s.whole.Has(i.Service) && len(s.whole.services[i.Service].Networks) > 0
			isPlain := i.PlainEngine && i.State == api.ServiceRunning
			// A non-empty i.Copy marks a container whose service is not recorded for that machine. Skip such a
			// container, because the command suggested below would assign the service to that machine permanently.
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

// nothingToJoin returns the warning for a --join that found the project on no other machine. It returns nil if the user
// may have passed --join to join another project's network.
func (s *Share) nothingToJoin(existing []api.Network) []string {
	// Ignore the error here. Errors are reported later, and only for the services that the command starts.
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
		inUse := len(p.Services) > 0 || p.Up
		if p.Project != s.plan.Project && inUse {
			others = append(others, p.Project+" on "+p.Node)
		}
	}
	return []string{fmt.Sprintf("--join: no other machine has the project %s, so it is only here. If another machine runs it on plain Docker, this machine cannot reach it "+
		"until you type `stellar compose up -d --join` there, followed by that machine's services. Other projects: %s. A project is named after its folder; -p chooses another name",
		s.plan.Project, cmp.Or(strings.Join(others, ", "), "none"))}
}
