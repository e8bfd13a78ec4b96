package inventory

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// describeContainer converts a local container to a replica. It leaves the node and the forwarded ports unset.
func describeContainer(c directory.Container, kind api.ServiceCopy) api.ServiceInstance {
	s := api.ServiceInstance{
		Project: c.Project, Service: cmp.Or(c.Service, c.ServiceLabel), ServiceLabel: c.ServiceLabel, Copy: kind,
		Name: c.Name, Namespace: c.Namespace, Container: c.ID,
		State: c.State, Health: c.Health, ExitCode: c.ExitCode, Since: c.Since, Reason: cmp.Or(c.Reason, c.Notice),
		Networks: c.Networks, PlainEngine: c.PlainEngine, Stateless: c.Stateless,
		ExposedPorts: c.ExposedPorts, PublishedPorts: c.PublishedPorts,
	}
	for _, network := range c.Networks {
		s.Address = cmp.Or(s.Address, c.Addresses[network])
	}
	s.Readiness = readinessOf(s, probeResult(c))
	// A database that is shut down exits with code 0 too. Unlike a job, it has declared a port.
	if s.Readiness == api.ReplicaFinished && declaresPort(c) {
		s.Readiness = api.ReplicaNotRunning
	}
	return s
}

// probeResult returns what DNS makes of a container's readiness probe, or "" if it has none. One network in which the
// probe passes is enough.
func probeResult(c directory.Container) api.Readiness {
	hasProbe := slices.ContainsFunc(c.Endpoints, func(e directory.Endpoint) bool { return e.Ready != 0 })
	switch {
	case hasProbe && c.NotReady == "":
		return api.ReplicaReady
	case c.Notice != "":
		return api.ReplicaProbeFails
	}
	return ""
}

// declaresPort reports whether a container has stellar.io/ready or stellar.io/ports, as a label or as an annotation.
func declaresPort(c directory.Container) bool {
	hasLabel := c.Labels[labels.Ready] != "" || c.Labels[labels.Ports] != ""
	hasPort := func(e directory.Endpoint) bool { return e.Ready != 0 || e.Names.Ports != "" }
	return hasLabel || slices.ContainsFunc(c.Endpoints, hasPort)
}

// readinessOf returns an instance's readiness as its own node sees it. It takes each container that has exited with
// code 0 for a job. inDNS is the readiness that DNS gives the instance, if that is known, and overrules the health check.
func readinessOf(s api.ServiceInstance, inDNS api.Readiness) api.Readiness {
	switch {
	case s.Copy == api.CopyStray:
		return api.ReplicaStray
	case s.State == api.ServiceUnknown:
		return api.ReplicaUnknown
	case s.State == api.ServiceCompleted:
		return api.ReplicaFinished
	case s.State == api.ServicePaused:
		return api.ReplicaPaused
	case s.State != api.ServiceRunning:
		return api.ReplicaNotRunning
	case len(s.Networks) > 0 && !s.Address.IsValid():
		return api.ReplicaNoAddress
	case inDNS.Serves(), inDNS == api.ReplicaProbeFails:
		return inDNS
	case s.Health == api.HealthUnhealthy:
		return api.ReplicaUnhealthy
	case s.Health == api.HealthStarting:
		return api.ReplicaStarting
	}
	return api.ReplicaReady
}

// clusterView holds the facts about all nodes' services that are available without a call to another node.
type clusterView struct {
	self       string // this node's name
	placements []api.Placement
	machines   map[string]zone.MachineState // by node name
	// running holds the replicas that the nodes have published for DNS. It covers the nodes that do not answer, and
	// the nodes of an earlier release, which report neither labelled containers nor readiness.
	running []api.ServiceInstance
}

// viewCluster returns the node self's view of a project's services, or of all services if project is empty.
func viewCluster(p *service.Parts, self, project string) clusterView {
	v := clusterView{self: self, placements: placementsOf(p, project), machines: map[string]zone.MachineState{}}
	monitored, names := p.Monitored(), map[ipam.NodeID]string{}
	p.View(func(s *ipam.State) {
		for node := range s.Nodes() {
			if !node.Removed {
				machine := zone.MachineStateOf(monitored.Of(node.ID))
				machine.Draining = node.Draining
				names[node.ID], v.machines[node.Name] = node.Name, machine
			}
		}
	})
	_, ports := p.Forwards.Routes()
	hosts := slices.DeleteFunc(p.Hosts(), func(h zone.Host) bool { return project != "" && h.Project != project })
	v.addRunning(hosts, names, ports)
	return v
}

// addRunning adds one replica for each container among the hosts that belongs to a service on one of the named nodes.
func (v *clusterView) addRunning(hosts []zone.Host, nodeNames map[ipam.NodeID]string, ports forwards.Directory) {
	hosts = slices.DeleteFunc(hosts, func(h zone.Host) bool {
		return nodeNames[h.Node] == "" || ports.TargetOf(h).Service == ""
	})
	slices.SortFunc(hosts, func(a, b zone.Host) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Network, b.Network))
	})
	for i, host := range hosts {
		// A container has one host in each of its networks.
		if i == 0 || hosts[i-1].Node != host.Node || hosts[i-1].Owner != host.Owner {
			v.running = append(v.running, v.describeHost(host, ports.TargetOf(host), nodeNames[host.Node]))
		}
		replica := &v.running[len(v.running)-1]
		replica.Networks = append(replica.Networks, host.Network)
		for _, f := range ports.PortsTo(host) {
			replica.ForwardedPorts = append(replica.ForwardedPorts, portadmin.Describe(f))
		}
	}
}

func (v *clusterView) describeHost(host zone.Host, target ipam.NameOwner, node string) api.ServiceInstance {
	s := api.ServiceInstance{
		Project: host.Project, Service: target.Service, Node: node, Local: node == v.self,
		Name: host.Name, Address: host.Addr, State: api.ServiceRunning,
	}
	namespace, id, _ := strings.Cut(host.Owner, "/")
	s.Namespace, s.Container = dockerstate.PlainNamespace(namespace), id
	if host.Kind == zone.KindAttachment {
		s.Namespace = host.Namespace()
	}
	if target.ByLabel {
		s.ServiceLabel = target.Service
	}
	if s.Project != "" {
		s.Service = v.composeServiceOf(host, node)
	}
	switch rank, _ := zone.RankReplica(&host, v.machines[node]); rank {
	case zone.RankPreferred:
		s.Readiness = api.ReplicaReady
	case zone.RankDraining:
		s.Readiness = api.ReplicaDraining
	case zone.RankUnhealthy:
		s.Readiness = api.ReplicaUnhealthy
	case zone.RankNotReady:
		s.Readiness = api.ReplicaProbeFails
	case zone.RankUnreachable, zone.RankDead:
		s.Readiness = api.ReplicaUnreachable
	}
	return s
}

// composeServiceOf returns a host's compose service as the compose file spells it. A host has its service in lower
// case, and only among its other names if it has the label stellar.io/service.
func (v *clusterView) composeServiceOf(host zone.Host, node string) string {
	isService := func(name string) bool {
		name = strings.ToLower(name)
		return name == host.Services[0] || host.ServiceByLabel && host.IsCalled(name)
	}
	for _, p := range v.placements {
		if p.Node != node || p.Project != host.Project {
			continue
		}
		if i := slices.IndexFunc(p.Services, isService); i >= 0 {
			return p.Services[i]
		}
	}
	return host.Services[0]
}

// complete returns a node's reported instances with what the view adds to them. The node may be silent, or of an
// earlier release, or one of its engines may be down.
func (v *clusterView) complete(node string, r report) (items []api.ServiceInstance) {
	unreported := map[string]api.ServiceInstance{}
	for _, s := range v.running {
		if s.Node == node {
			unreported[s.Container] = s
		}
	}
	for _, s := range r.items {
		if s.Readiness == "" {
			s = completeFromDNS(s, unreported[s.Container])
		}
		if s.Readiness == api.ReplicaReady && v.machines[node].Draining {
			s.Readiness = api.ReplicaDraining
		}
		delete(unreported, s.Container)
		items = append(items, s)
	}
	for _, s := range unreported {
		if r.err != nil {
			s.State, s.Reason = api.ServiceUnknown, r.err.Error()
		}
		// A node that answers has reported each of its compose services, if only as unknown.
		if r.err != nil || s.Project == "" {
			items = append(items, s)
		}
	}
	return items
}

// completeFromDNS adds the fields that a node of an earlier release does not report. published is the replica that the
// node has published for DNS, or the zero value.
func completeFromDNS(s, published api.ServiceInstance) api.ServiceInstance {
	s.ServiceLabel, s.Address = published.ServiceLabel, published.Address
	s.Readiness = readinessOf(s, published.Readiness)
	// A container that has joined by `docker network connect` has an address, but publishes no service.
	if s.Readiness == api.ReplicaNoAddress {
		s.Readiness, s.Reason = api.ReplicaUnknown, "its node runs an earlier release, which reports no readiness"
	}
	return s
}
