package networks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
)

var _ server.DockerConverter = (*Backend)(nil)

// ConvertDocker implements server.DockerConverter.
func (b *Backend) ConvertDocker(ctx context.Context, call api.DockerConversion, progress func(api.DockerProgress)) (api.DockerConversionResult, error) {
	result, err := b.Docker.Convert(ctx, call, progress)
	if p, notStarted := b.Parts(); notStarted == nil && !call.DryRun {
		p.Manager.publishRecord(ctx)
	}
	return result, err
}

// joinStandalone handles `network create --docker` when `stellar docker connect` has already created the Stellar
// network n.
//
// Normally, `network create` makes a network available on every node. But `docker connect` creates the kind of network
// that compose projects use, which each node joins separately, and the kind cannot be changed. So only this node joins
// n and gets the Docker network.
func (b *Backend) joinStandalone(ctx context.Context, p *Parts, n Network, s api.NetworkSpec) (api.NetworkDetail, error) {
	var hasDiscovery bool
	var exit string
	p.View(func(state *ipam.State) { hasDiscovery, exit = state.Discovery(n.Name), state.Exit(n.Name) })
	choosesAddresses := s.Subnet.IsValid() || s.SubnetPrefix != 0
	changesAccess := s.Internal != n.Access.Internal || len(s.Namespaces) > 0 || cmp.Or(s.AllowFrom, n.AllowFrom) != n.AllowFrom
	addsDiscovery := s.Discovery && !hasDiscovery
	changesSettings := addsDiscovery || cmp.Or(s.Exit, exit) != exit
	if choosesAddresses || changesAccess || changesSettings {
		return api.NetworkDetail{}, api.Errorf(api.CodeConflict, "`stellar docker connect` has already created the network %s with other settings", n.Name).
			WithHint(fmt.Sprintf("type `stellar network create %s --docker --internal=%t`; afterwards `stellar network set` can change its settings", n.Name, n.Access.Internal))
	}
	_, err := b.UpProject(ctx, api.ProjectSpec{Name: n.Project.Name, Join: true, Networks: []api.ProjectNetwork{{Name: n.Name, Internal: s.Internal}}})
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if err := b.Docker.ConnectIfUnmanageable(ctx, n.Name); err != nil {
		return api.NetworkDetail{}, err
	}
	obstacle, err := b.Docker.CreateIfMissing(ctx, n.Name)
	if err != nil {
		return api.NetworkDetail{}, err
	}
	d, err := b.detail(ctx, p, n.Name, followWait)
	d.Notice = cmp.Or(p.Manager.dockerProblem(ctx, n.Name),
		"`stellar docker connect` has already created "+n.Name+", so only this machine joins it; repeat the command on each other machine that needs the network")
	if obstacle != "" && !b.Docker.Connects(n.Name) {
		d.Notice = "Docker's network " + n.Name + " does not reach other machines: " + obstacle + "; type `stellar docker connect " + n.Name + "`"
	}
	return d, err
}

// DockerView returns the Stellar networks and the addresses assigned to this node's containers, in the form that
// package dockernet uses. The caller may modify the result.
func (m *Manager) DockerView() dockernet.Cluster {
	view := m.DockerNetworks()
	view.Bridges = m.cfg.DockerBridges()
	for _, l := range m.All() {
		ofDocker := dockerstate.PlainNamespace(l.Owner.Namespace) == dockerstate.Namespace
		view.Leases = append(view.Leases, dockernet.Lease{Addr: l.Addr, Container: l.Owner.ID, Docker: ofDocker})
	}
	return view
}

// DockerNetworks is like DockerView, but omits the bridges and the leases. It never blocks.
func (m *Manager) DockerNetworks() dockernet.Cluster {
	view := dockernet.Cluster{ID: m.cfg.Allocator.Cluster, Networks: map[string]dockernet.StellarNetwork{}}
	for _, n := range m.plan.Load().Networks {
		view.Networks[n.Name] = dockernet.StellarNetwork{
			Name: n.Name, Project: n.Project.Name, Subnet: n.Subnet.Prefix, Prefix: n.ownPrefix(),
			Everywhere: n.Docker, Internal: n.Access.Internal, Obstacle: n.dockerObstacle(),
		}
	}
	return view
}

// DockerChanged schedules a reconciliation of Docker's networks with the Stellar networks. It never blocks.
func (m *Manager) DockerChanged() {
	if m.cfg.Docker != nil {
		m.cfg.Docker.Changed()
	}
}

// sharesWithDocker reports whether half of this node's subnet in n is reserved for an existing or requested Docker
// network.
func (m *Manager) sharesWithDocker(n Network) bool {
	if m.cfg.Docker == nil || n.dockerObstacle() != "" || m.cfg.Docker.Connects(n.Name) {
		return false
	}
	return n.Docker || m.cfg.Docker.Manages(n.Name) || slices.Contains(slices.Collect(maps.Values(m.cfg.DockerBridges())), n.Name)
}

// dockerProblem waits for one reconciliation of Docker's networks, and returns the remaining problem of the named
// network. It returns "" if there is no problem, or if ctx ends first.
func (m *Manager) dockerProblem(ctx context.Context, name string) string {
	if m.cfg.Docker == nil {
		return ""
	}
	return m.cfg.Docker.Await(ctx, name)
}

// dockerProblemAt returns the problem, if any, that keeps a network change from taking effect in Docker. The change is
// identified by its Raft index. The function first waits for one reconciliation of Docker's networks.
//
// The result is "" if the changed network lacks the --docker option, or has changed again since.
func (m *Manager) dockerProblemAt(ctx context.Context, index uint64) string {
	for _, n := range m.plan.Load().Networks {
		if n.Docker && n.Access.Changed == index {
			return m.dockerProblem(ctx, n.Name)
		}
	}
	return ""
}

// checkDocker returns one status check for each problem of Docker's networks, because each problem has its own fix.
func (m *Manager) checkDocker() []api.Check {
	if m.cfg.Docker == nil {
		return nil
	}
	problems := m.cfg.Docker.Problems()
	return problems[:min(len(problems), maxListed)]
}

// DockerPending returns an error if the agent still has to create a Docker network on this node. Each Stellar network
// with the --docker option needs one.
//
// A network is ignored if waiting would not help, for example because it has no free subnet for this node. The result
// is nil if dockerd is not running.
func (m *Manager) DockerPending(ctx context.Context) error {
	if m.cfg.Docker == nil {
		return nil
	}
	var names []string
	for _, n := range m.plan.Load().Networks {
		if !n.Docker {
			continue
		}
		awaitsSubnet := n.lacksSubnet() && !n.Overlap.Prefix.IsValid() && m.whyFull(n) == nil
		if awaitsSubnet || n.dockerObstacle() == "" {
			names = append(names, n.Name)
		}
	}
	return m.cfg.Docker.Pending(ctx, names)
}

// ownPrefix returns the address range of n that contains this node's subnet. A Stellar network can gain more ranges,
// but a Docker network cannot grow. So Docker gets only this range.
func (n Network) ownPrefix() netip.Prefix {
	prefixes := n.Prefixes()
	return prefixes[max(0, slices.IndexFunc(prefixes, n.Subnet.Prefix.Overlaps))]
}

// dockerObstacle returns the reason why this node cannot have a managed Docker network for n, or "" if it can.
func (n Network) dockerObstacle() string {
	switch {
	case n.First():
		return "it is Stellar's default network"
	case !n.Subnet.Prefix.IsValid() || n.Overlap.Prefix.IsValid():
		return "this machine has no subnet in it"
	case n.Project.Fixed:
		return "the compose file sets its subnet"
	case n.Subnet.Prefix.Bits() > dockerstate.MaxSubnetBits:
		return fmt.Sprintf("this machine's subnet is a /%d, and Docker needs half of a /%d", n.Subnet.Prefix.Bits(), dockerstate.MaxSubnetBits)
	case !n.admits(dockerstate.Namespace):
		return "it is closed to the containerd namespace " + dockerstate.Namespace
	}
	return ""
}

// checkForDocker returns an error if a network is requested with --docker but has settings that Docker cannot use.
func checkForDocker(c ipam.CreateNetwork) error {
	switch {
	case !c.Docker:
	case c.Name == ipam.DefaultNetwork || c.Name == "bridge":
		return api.Errorf(api.CodeInvalid, "Docker reserves the name %s", c.Name).WithHint("choose another name")
	case c.SubnetBits > dockerstate.MaxSubnetBits:
		return api.Errorf(api.CodeInvalid, "each node's subnet of %s would be a /%d, and Docker needs half of a /%d", c.Name, c.SubnetBits, dockerstate.MaxSubnetBits).
			WithHint("use --subnet-prefix 24; for a network that exists, first: stellar network set " + c.Name + " --subnet-prefix 24")
	case !(ipam.Access{Namespaces: c.Namespaces}).Admits(dockerstate.Namespace):
		return api.Errorf(api.CodeInvalid, "network %s would be closed to Docker's containerd namespace", c.Name).WithHint("add " + dockerstate.Namespace + " to --allow-namespace")
	}
	return nil
}
