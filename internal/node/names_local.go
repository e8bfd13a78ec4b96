package node

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// localNames implements feeder.AnnouncerConfig.Local.
func (n *Node) localNames() *zone.Local {
	p := n.current()
	if p == nil { // The connections are not known yet.
		return nil
	}
	connections := map[string]string{}
	maps.Copy(connections, p.Directory.Connections())
	// After a disconnect, a network counts as connected until its last container has been detached.
	p.Directory.EndpointsWith(func(e *agent.Endpoint) bool {
		if e.ConnectedNetwork != "" {
			connections[e.ConnectedNetwork] = cmp.Or(connections[e.ConnectedNetwork], e.Network)
		}
		return false
	})
	bridges := p.Net.DockerBridges()
	networkOf := func(dockerNetwork string) (network string, isConnected bool) {
		connected := connections[dockerNetwork]
		return cmp.Or(connected, bridges[dockerstate.BridgeName(dockerNetwork)]), connected != ""
	}
	usesDocker := len(connections) > 0
	members := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool {
		usesDocker = usesDocker || isDockerEndpoint(e)
		return e.NamesKnown && e.Names.Project != "" && !isDockerEndpoint(e)
	})
	containers, ok := p.Directory.DockerNames()
	if !ok && usesDocker {
		return nil
	}
	local := &zone.Local{Node: n.id.ID}
	for _, names := range containers {
		if c := localDockerContainer(names, networkOf); len(c.Networks) > 0 {
			local.Containers = append(local.Containers, c)
		}
	}
	servicesOf := func(project string) []string { return p.Networks.Projects().Project(project).Services }
	local.Containers = append(local.Containers, projectMembers(members, servicesOf)...)
	return local
}

// projectMembers returns the names that the endpoints have within their compose projects. It adds a stand-in for each
// service in this node's record of such a project, because with nerdctl a client may run before the container of its
// service exists.
func projectMembers(endpoints []agent.Endpoint, servicesOf func(project string) []string) (list []zone.LocalContainer) {
	type projectKey struct{ namespace, name string }
	seen := map[projectKey]bool{}
	for _, e := range endpoints {
		c := zone.LocalContainer{
			ID: e.Key.ID, Name: cmp.Or(e.Name, e.Key.ID), Namespace: zone.NamespaceOf(e.Key.String()),
			Project: e.Names.Project, Service: e.Service,
		}
		names := []string{cmp.Or(e.Names.Primary, e.Hostname), e.Service}
		names = slices.Concat(names, ipam.SplitNames(e.Names.Secondary), ipam.SplitNames(e.Names.Aliases))
		c.Networks = []zone.LocalNames{{Names: dnsNames(names)}}
		list = append(list, c)
		if seen[projectKey{c.Namespace, c.Project}] {
			continue
		}
		seen[projectKey{c.Namespace, c.Project}] = true
		for _, service := range servicesOf(c.Project) {
			c.ID, c.Name, c.Service, c.Networks = "", service, service, []zone.LocalNames{{Names: dnsNames([]string{service})}}
			list = append(list, c)
		}
	}
	return list
}

func isDockerEndpoint(e *agent.Endpoint) bool {
	return dockerstate.PlainNamespace(e.Key.Namespace) == dockerstate.Namespace
}

// localDockerContainer returns the names of a Docker container in its Docker networks, in the networks that it requests
// by label, and in its compose project. networkOf returns the Stellar network of a Docker network, or "".
func localDockerContainer(d dockerstate.Names, networkOf func(string) (network string, isConnected bool)) zone.LocalContainer {
	c := zone.LocalContainer{ID: d.ID, Name: d.Name, Project: d.Project, Service: d.Service, ServiceLabel: d.Labels[labels.Service], Stopped: !d.Running}
	inLabel := func(key string) []string { return ipam.SplitNames(strings.ReplaceAll(d.Labels[key], " ", "")) }
	c.Aliases = dnsNames(inLabel(labels.Aliases))
	byLabel := slices.Concat(inLabel(labels.Hostname), inLabel(labels.Service), inLabel(labels.Aliases))
	for _, dockerNetwork := range slices.Sorted(maps.Keys(d.Aliases)) {
		names := slices.Concat(d.Own, d.Aliases[dockerNetwork])
		network, isConnected := networkOf(dockerNetwork)
		in := zone.LocalNames{DockerNetwork: dockerNetwork, Network: network}
		if network != "" {
			names = append(names, byLabel...)
		}
		if isConnected {
			in.DockerNames = dnsNames(d.Resolved(dockerNetwork))
		}
		in.Names = dnsNames(names)
		c.Networks = append(c.Networks, in)
	}
	for _, network := range directory.NetworksInLabel(d.Labels[labels.Network]) {
		names := slices.Concat(d.Own, byLabel, inLabel(labels.Aliases+"."+network), []string{cmp.Or(c.ServiceLabel, c.Service)})
		c.Networks = append(c.Networks, zone.LocalNames{Network: network, Names: dnsNames(names)})
	}
	if c.Project != "" {
		names := slices.Concat(d.Own, byLabel, []string{c.Service}, slices.Concat(slices.Collect(maps.Values(d.Aliases))...))
		c.Networks = append(c.Networks, zone.LocalNames{Names: dnsNames(names)})
	}
	for alias, target := range d.Links {
		if c.Links == nil {
			c.Links = map[string]string{}
		}
		c.Links[strings.ToLower(alias)] = strings.ToLower(target)
	}
	return c
}

// dnsNames returns the valid names in lower case, sorted and without duplicates.
func dnsNames(names []string) (valid []string) {
	for _, name := range names {
		name = strings.ToLower(name)
		if zone.ValidName(name) {
			valid = append(valid, name)
		}
	}
	slices.Sort(valid)
	return slices.Compact(valid)
}
