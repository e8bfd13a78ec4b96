package inventory

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/externaladmin"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

const (
	// collectTimeout limits the calls to this node's container engines. peerTimeout is longer, so that a peer whose
	// engines hang still has time to report that failure.
	collectTimeout = 4 * time.Second
	peerTimeout    = collectTimeout + membership.RelayTimeout
)

var (
	errNoAnswer  = errors.New("the node's agent does not answer")
	errNoAddress = errors.New("the node's address is not known until the cluster has a leader")
)

var _ server.Services = (*Inventory)(nil)

// report is one node's list of its own services.
type report struct {
	items    []api.ServiceInstance
	external []api.ExternalService
	docker   []api.ContainerNetworks
	networks []api.DockerNetworkName
	err      error
}

// Services implements server.Services.
func (inv *Inventory) Services(ctx context.Context, project string) (api.ServiceList, error) {
	p, err := inv.parts()
	if err != nil {
		return api.ServiceList{}, err
	}
	ownReport := func() (r report) {
		var probing sync.WaitGroup
		var external []api.ExternalService
		if project == "" {
			probing.Go(func() { external = externaladmin.List(ctx, p, inv.node) })
		}
		r, _ = ownServices(ctx, p, inv.node, project) // The report has the services of a failed engine as unknown.
		probing.Wait()
		r.external = external
		return r
	}
	if _, forwarded := server.Forwarded(ctx); forwarded {
		own := ownReport()
		visible := visibleToPeers(own.docker, own.items, func(network string) bool { return hasNetwork(p, network) })
		return api.ServiceList{Items: own.items, External: own.external, DockerContainers: visible, DockerNetworks: own.networks}, nil
	}
	if p.Removed() != nil {
		// This node is no longer a member. Ignore the former peers, which its outdated replica may still list.
		placements := slices.DeleteFunc(placementsOf(p, project), func(pl api.Placement) bool { return !pl.Local })
		return joinReports(ownReport(), nil, clusterView{self: inv.node, placements: placements}), nil
	}
	var own report
	var collecting sync.WaitGroup
	collecting.Go(func() { own = ownReport() })
	reports := askPeers(ctx, p, project)
	collecting.Wait()
	if project == "" {
		p.View(func(s *ipam.State) { addUnreported(s, reports) })
	}
	return joinReports(own, reports, viewCluster(p, inv.node, project)), nil
}

// withPartialTimeout limits a call whose failure still leaves a partial result. If ctx ends before the timeout, the
// call gets half of the remaining time, so that the caller receives that result.
func withPartialTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < timeout {
		timeout = time.Until(deadline) / 2
	}
	return context.WithTimeout(ctx, timeout)
}

// placementsOf returns the placements of a project on all nodes. An empty project selects all projects.
func placementsOf(p *service.Parts, project string) []api.Placement {
	isOther := func(pl api.Placement) bool { return project != "" && pl.Project != project }
	return slices.DeleteFunc(p.Networks.Placements(), isOther)
}

// ownServices lists this node's service instances in a project, or all of them. There is one item per container, and a
// placeholder for each assigned service whose container was not found. The report also has Docker's containers and
// networks, whatever their project. After an error, it covers the engine that has answered.
func ownServices(ctx context.Context, p *service.Parts, node, project string) (report, error) {
	ctx, cancel := withPartialTimeout(ctx, collectTimeout)
	defer cancel()
	now := p.Directory.Read(ctx, func(name, serviceLabel string) bool {
		if project != "" {
			return name == project
		}
		return name != "" || serviceLabel != ""
	})
	var items []api.ServiceInstance
	projects, placements := p.Networks.Projects(), placementsOf(p, project)
	_, ports := p.Forwards.Routes()
	for _, c := range now.Containers {
		if isOneOff := c.Project != "" && c.Service == ""; isOneOff {
			continue
		}
		s := describeContainer(c, copyOf(c, projects, placements))
		s.ForwardedPorts = portadmin.ForwardedTo(c, p.Subnet.Node, ports)
		items = append(items, s)
	}
	for _, placement := range placements {
		if placement.Local {
			items = append(items, withoutContainer(placement, items, now.Err())...)
		}
	}
	for i := range items {
		items[i].Node, items[i].Local = node, true
	}
	return report{items: items, docker: containerNetworks(now, node), networks: dockerNetworkNames(now, node)}, now.Err()
}

func copyOf(c directory.Container, saved record.File, placements []api.Placement) api.ServiceCopy {
	if c.Project == "" {
		return ""
	}
	// Verdict normally uses a container's mounts to tell a stray copy, which stores data, from a stateless replica. The
	// mounts can be omitted here, because the agent already recorded each stray container when it started.
	switch saved.Verdict(workload.Container{ID: c.ID, Project: c.Project, Service: c.Service, Networks: c.Networks}, placements) {
	case workload.Stray:
		return api.CopyStray
	case workload.Replica:
		return api.CopyReplica
	}
	return ""
}

// withoutContainer returns a placeholder for each service that p.Node should run but did not report.
// The last argument is the error, if any, from collecting the node's report.
func withoutContainer(p api.Placement, reported []api.ServiceInstance, incomplete error) (items []api.ServiceInstance) {
	// If p.Recorded is false, the node has saved no list of its services, and p.Services is only inferred from DNS
	// names. An inferred list cannot prove that a service is absent.
	if !p.Recorded && incomplete == nil {
		return nil
	}
	for _, name := range p.Services {
		if slices.ContainsFunc(reported, func(s api.ServiceInstance) bool { return s.Project == p.Project && s.Service == name }) {
			continue
		}
		item := api.ServiceInstance{Project: p.Project, Service: name, Node: p.Node, State: api.ServiceAbsent}
		if incomplete != nil {
			// The report is incomplete, so the service may still be running.
			item.State, item.Reason = api.ServiceUnknown, incomplete.Error()
		}
		item.Readiness = readinessOf(item, "")
		items = append(items, item)
	}
	return items
}

// askPeers returns the other nodes' reports by node name.
func askPeers(ctx context.Context, p *service.Parts, project string) map[string]report {
	ctx, cancel := withPartialTimeout(ctx, peerTimeout)
	defer cancel()
	placements := placementsOf(p, project)
	var mu sync.Mutex // guards reports
	reports := map[string]report{}
	monitored := p.Monitored()
	p.EachPeer(func(node ipam.Node) {
		// Asking a node that seems to be down would delay the command. So ask such a node only if it hosts one of the
		// requested projects.
		hasPlacement := slices.ContainsFunc(placements, func(pl api.Placement) bool { return pl.Node == node.Name })
		r := report{err: errNoAnswer}
		if hasPlacement || !monitored.Of(node.ID).Down() {
			r = askPeer(ctx, p, node, project)
		}
		mu.Lock()
		defer mu.Unlock()
		reports[node.Name] = r
	})
	return reports
}

func askPeer(ctx context.Context, p *service.Parts, node ipam.Node, project string) report {
	c, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return report{err: errNoAnswer}
	}
	list, err := c.Services(ctx, project)
	return report{items: list.Items, external: list.External, docker: list.DockerContainers, networks: list.DockerNetworks, err: err}
}

// joinReports merges this node's services and the peers' reports into one sorted list. It has no side effects.
func joinReports(own report, reports map[string]report, v clusterView) api.ServiceList {
	list := api.ServiceList{
		Items: joinInstances(own, reports, v), External: own.external, DockerContainers: own.docker, DockerNetworks: own.networks,
	}
	for node, r := range reports {
		if r.err != nil {
			list.Silent = append(list.Silent, api.SilentNode{Node: node, Error: r.err.Error()})
		}
		for _, s := range r.external {
			s.Node, s.Local = node, false
			list.External = append(list.External, s)
		}
		for _, c := range r.docker {
			c.Node, c.Local = node, false
			list.DockerContainers = append(list.DockerContainers, c)
		}
		for _, n := range r.networks {
			n.Node = node
			list.DockerNetworks = append(list.DockerNetworks, n)
		}
	}
	for i, s := range list.External {
		list.External[i].Readiness = v.externalReadiness(s)
	}
	slices.SortFunc(list.DockerContainers, func(a, b api.ContainerNetworks) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name))
	})
	slices.SortFunc(list.Silent, func(a, b api.SilentNode) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(list.External, func(a, b api.ExternalService) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	return list
}

// joinInstances returns the sorted instances of all nodes, with their problems.
func joinInstances(own report, reports map[string]report, v clusterView) []api.ServiceInstance {
	peers := map[string]report{}
	for _, p := range v.placements {
		if !p.Local {
			peers[p.Node] = report{err: errNoAddress}
		}
	}
	for _, s := range v.running {
		if !s.Local {
			peers[s.Node] = report{err: errNoAddress}
		}
	}
	maps.Copy(peers, reports)
	items := v.complete(v.self, own)
	for node, r := range peers {
		onNode := v.complete(node, r)
		for _, p := range v.placements {
			if p.Node == node && !p.Local && r.err != nil {
				onNode = append(onNode, withoutContainer(p, onNode, r.err)...)
			}
		}
		for _, s := range onNode {
			s.Node, s.Local = node, false // A peer could forge them.
			items = append(items, s)
		}
	}
	slices.SortFunc(items, func(a, b api.ServiceInstance) int {
		return cmp.Or(cmp.Compare(a.Project, b.Project), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name))
	})
	// Recompute the Problem field instead of trusting a peer's value. The field tells the user which command to run.
	for i, s := range items {
		items[i].Problem = problemOf(s, items, v.placements)
	}
	for _, s := range group(items, v.placements) {
		s.markDown()
	}
	return items
}
