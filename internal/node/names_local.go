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
	local := &zone.Local{Node: n.id.ID, Connected: slices.Compact(slices.Sorted(maps.Values(connections)))}
	endpoints := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool {
		return e.NamesKnown && e.ConnectedNetwork == "" && (e.Names.Project != "" || slices.Contains(local.Connected, e.Network))
	})
	if len(connections) > 0 || slices.ContainsFunc(endpoints, isDockerEndpoint) {
		containers, ok := p.Directory.DockerNames()
		if !ok {
			return nil
		}
		for _, names := range containers {
			c := localDockerContainer(names, connections)
			matters := c.Project != "" || len(connections) > 0
			if matters && len(c.Networks) > 0 {
				local.Containers = append(local.Containers, c)
			}
		}
	}
	servicesOf := func(project string) []string { return p.Networks.Projects().Project(project).Services }
	local.Containers = append(local.Containers, localEndpoints(endpoints, local.Connected, servicesOf)...)
	return local
}

// localEndpoints returns the names that Docker's files do not list. They belong to other engines' containers, and to
// labelled containers in the connected networks. servicesOf returns the services in this node's record of a project.
func localEndpoints(endpoints []agent.Endpoint, connected []string, servicesOf func(project string) []string) (list []zone.LocalContainer) {
	var seen []string // the projects of other engines than Docker
	for _, e := range endpoints {
		isConnected := slices.Contains(connected, e.Network)
		if isConnected || !isDockerEndpoint(e) {
			list = append(list, localEndpoint(&e, isConnected))
		}
		if name := e.Names.Project; !isDockerEndpoint(e) && !slices.Contains(seen, name) {
			seen = append(seen, name)
			list = append(list, recordedServices(name, servicesOf(name))...)
		}
	}
	return list
}

func isDockerEndpoint(e agent.Endpoint) bool {
	return dockerstate.PlainNamespace(e.Key.Namespace) == dockerstate.Namespace
}

// recordedServices returns a stand-in for each service in this node's record of a project. Docker creates all containers
// before it starts one, but with nerdctl a client may run before the container of its service exists.
func recordedServices(project string, services []string) (list []zone.LocalContainer) {
	for _, service := range services {
		names := []zone.LocalNames{{Names: dnsNames([]string{service})}}
		list = append(list, zone.LocalContainer{Name: service, Project: project, Service: service, Stopped: true, Networks: names})
	}
	return list
}

// localDockerContainer returns the names of a Docker container in its Docker networks, in the connected networks that
// it requests by label, and in its compose project. connections maps Docker networks to Stellar networks.
func localDockerContainer(d dockerstate.Names, connections map[string]string) zone.LocalContainer {
	c := zone.LocalContainer{ID: d.ID, Name: d.Name, Project: d.Project, Service: d.Service, ServiceLabel: d.Labels[labels.Service], Stopped: !d.Running}
	inLabel := func(key string) []string { return ipam.SplitNames(strings.ReplaceAll(d.Labels[key], " ", "")) }
	byLabel := slices.Concat(inLabel(labels.Hostname), inLabel(labels.Service), inLabel(labels.Aliases))
	for _, dockerNetwork := range slices.Sorted(maps.Keys(d.Aliases)) {
		names := slices.Concat(d.Own, d.Aliases[dockerNetwork])
		in := zone.LocalNames{DockerNetwork: dockerNetwork, Network: connections[dockerNetwork]}
		if in.Network != "" {
			names = append(names, byLabel...)
			in.DockerNames = dnsNames(d.Resolved(dockerNetwork))
		}
		in.Names = dnsNames(names)
		c.Networks = append(c.Networks, in)
	}
	for _, network := range directory.NetworksInLabel(d.Labels[labels.Network]) {
		if slices.Contains(slices.Collect(maps.Values(connections)), network) {
			names := slices.Concat(d.Own, byLabel, []string{cmp.Or(c.ServiceLabel, c.Service)})
			c.Networks = append(c.Networks, zone.LocalNames{Network: network, Names: dnsNames(names)})
		}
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

// localEndpoint returns the names that one endpoint gives a container: in its network if that is a connected one, and in
// the container's compose project.
func localEndpoint(e *agent.Endpoint, isConnected bool) zone.LocalContainer {
	running := e.State == agent.StateAttached || e.State == agent.StateProvisional
	c := zone.LocalContainer{ID: e.Key.ID, Name: cmp.Or(e.Name, e.Key.ID), Project: e.Names.Project, Service: e.Service, Stopped: !running}
	if e.ServiceByLabel {
		c.ServiceLabel = e.Service
	}
	names := []string{cmp.Or(e.Names.Primary, e.Hostname), zone.NameOf("", e.Key.ID), e.Service}
	names = slices.Concat(names, ipam.SplitNames(e.Names.Secondary), ipam.SplitNames(e.Names.Aliases))
	if isConnected {
		c.Networks = append(c.Networks, zone.LocalNames{Network: e.Network, Names: dnsNames(names)})
	}
	if c.Project != "" {
		c.Networks = append(c.Networks, zone.LocalNames{Names: dnsNames(names)})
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
