package node

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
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
	maps.Copy(connections, n.docker.Connections())
	// After a disconnect, a network counts as connected until its last container has been detached.
	p.Agent.EndpointsWith(func(e *agent.Endpoint) bool {
		if e.ConnectedNetwork != "" {
			connections[e.ConnectedNetwork] = cmp.Or(connections[e.ConnectedNetwork], e.Network)
		}
		return false
	})
	if len(connections) == 0 {
		return &zone.Local{Node: n.id.ID}
	}
	containers, ok := p.Containerd.DockerNames()
	if !ok {
		return nil
	}
	local := &zone.Local{Node: n.id.ID, Connected: slices.Compact(slices.Sorted(maps.Values(connections)))}
	for _, names := range containers {
		if c := localDockerContainer(names, connections); len(c.Networks) > 0 {
			local.Containers = append(local.Containers, c)
		}
	}
	// Containers of other engines can be in a connected network too.
	for _, e := range p.Agent.EndpointsWith(func(e *agent.Endpoint) bool {
		return e.NamesKnown && e.ConnectedNetwork == "" && slices.Contains(local.Connected, e.Network)
	}) {
		local.Containers = append(local.Containers, localEndpoint(&e))
	}
	return local
}

// localDockerContainer returns the names of a Docker container in its Docker networks, and in the connected networks
// that it requests by label. connections maps Docker networks to Stellar networks.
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
	for _, network := range inLabel(labels.Network) {
		if network == "true" {
			network = ipam.DefaultNetwork
		}
		if slices.Contains(slices.Collect(maps.Values(connections)), network) {
			names := slices.Concat(d.Own, byLabel, []string{cmp.Or(c.ServiceLabel, c.Service)})
			c.Networks = append(c.Networks, zone.LocalNames{Network: network, Names: dnsNames(names)})
		}
	}
	for alias, target := range d.Links {
		if c.Links == nil {
			c.Links = map[string]string{}
		}
		c.Links[strings.ToLower(alias)] = strings.ToLower(target)
	}
	return c
}

// localEndpoint returns the names of a container in the network of one endpoint.
func localEndpoint(e *agent.Endpoint) zone.LocalContainer {
	running := e.State == agent.StateAttached || e.State == agent.StateProvisional
	c := zone.LocalContainer{ID: e.Key.ID, Name: cmp.Or(e.Name, e.Key.ID), Project: e.Names.Project, Service: e.Service, Stopped: !running}
	if e.ServiceByLabel {
		c.ServiceLabel = e.Service
	}
	names := []string{cmp.Or(e.Names.Primary, e.Hostname), zone.NameOf("", e.Key.ID), e.Service}
	names = slices.Concat(names, ipam.SplitNames(e.Names.Secondary), ipam.SplitNames(e.Names.Aliases))
	c.Networks = []zone.LocalNames{{Network: e.Network, Names: dnsNames(names)}}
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
