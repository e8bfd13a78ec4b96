package catalog

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// shortIDLength is the length of the prefix of a container's ID that DNS resolves to the container.
const shortIDLength = 12

// separate keeps the machines' Traefik definitions apart. It stores the results in the entries.
func (in listInput) separate(all []nodeEntry) ([]cause.Finding, []*traefik.Dependents) {
	n := traefik.Network{Self: in.self, Connected: in.isConnected, Splits: in.network.Splits, Readers: settingsOf(in.readers)}
	positions := make([]int, len(all)) // the index in n.Containers of each entry
	for _, m := range in.network.Members {
		for i, e := range all {
			if e.node.ID == m.ID {
				positions[i] = len(n.Containers)
				n.Containers = append(n.Containers, in.traefikContainer(m, e.entry, e.traefikState(in.unreachable(m.ID))))
			}
		}
		for _, removed := range in.removed {
			if removed.Node == m.ID {
				n.Containers = append(n.Containers, in.traefikContainer(m, removed.Entry, traefik.Removed))
			}
		}
		n.LeftOut = append(n.LeftOut, m.leftOutDependencies(in.reports)...)
		if r := in.reports[m.ID]; r != nil && r.LacksTraefik {
			n.WithoutTraefik = append(n.WithoutTraefik, m.ID)
		}
	}
	result := traefik.Separate(n)
	for i, position := range positions {
		all[i].servedLabels, all[i].hasNamesake = result.Labels[position], result.HasNamesake[position]
		all[i].keepAfterRemoval = result.KeepAfterRemoval[position]
	}
	return result.Findings, result.Dependents
}

func (e nodeEntry) traefikState(isNodeUnreachable bool) traefik.State {
	switch {
	case !e.HasProcess() || e.isDropped:
		return traefik.Stopped
	case isNodeUnreachable:
		return traefik.Unreachable
	}
	return traefik.Running
}

func (in listInput) traefikContainer(m member, e entry, state traefik.State) traefik.Container {
	c := traefik.Container{Identity: e.identity(m.ID), NodeName: m.Name, Name: e.Name, Aliases: e.Aliases, Labels: e.Labels, State: state}
	c.Domains = []string{e.DockerNetwork, in.network.Name, strings.TrimSuffix(in.network.Name+"."+zone.Domain, ".")}
	c.IsUnready = e.State == dockerapi.Paused || !e.isHealthy()
	if e.Docker && len(e.ID) >= shortIDLength {
		c.UniqueName = e.ID[:shortIDLength]
	}
	return c
}

// leftOutDependencies returns the middlewares and host names of the containers that node m has outside the network.
func (m member) leftOutDependencies(reports map[ipam.NodeID]*report) (list []traefik.LeftOut) {
	for _, c := range cmp.Or(reports[m.ID], &report{}).LeftOut {
		for _, host := range c.Hosts {
			list = append(list, traefik.LeftOut{Node: m.ID, NodeName: m.Name, ContainerName: c.Name, Host: host})
		}
		for _, name := range c.Middlewares {
			list = append(list, traefik.LeftOut{
				Node: m.ID, NodeName: m.Name, ContainerName: c.Name, Middleware: name, IsCopied: slices.Contains(c.Copied, name),
			})
		}
	}
	return list
}

// traefikChecks converts findings to sorted status checks. It replaces semicolons for the same reason as problem does.
func traefikChecks(findings []cause.Finding) (checks []api.Check) {
	for _, f := range findings {
		f.Message, f.Mend = strings.ReplaceAll(f.Message, ";", ","), strings.ReplaceAll(f.Mend, ";", ",")
		checks = append(checks, apifinding.ForStatus(f))
	}
	slices.SortFunc(checks, func(a, b api.Check) int { return cmp.Compare(a.Reason, b.Reason) })
	return slices.Compact(checks)
}
