package directory

import (
	"cmp"
	"net/netip"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// This file has the facts that the directory reads without asking an engine.

// Endpoint is a container's membership in one Stellar network.
type Endpoint = agent.Endpoint

// Endpoints returns this node's endpoints, sorted by namespace, ID and position.
func (d *Directory) Endpoints() []Endpoint {
	return d.EndpointsWith(func(*Endpoint) bool { return true })
}

// EndpointsWith returns the endpoints for which wanted is true. The function wanted runs under the agent's lock, and
// must neither change nor keep its argument.
func (d *Directory) EndpointsWith(wanted func(*Endpoint) bool) []Endpoint {
	return d.cfg.Agent.EndpointsWith(wanted)
}

// Notice says why an endpoint's readiness probe fails, or returns "".
func (d *Directory) Notice(e Endpoint) string { return d.cfg.Readiness.Notice(e.Owner, e.Address) }

// DetachedSidecars returns the sidecars that have lost their network, and that the agent cannot repair.
func (d *Directory) DetachedSidecars() []agent.DetachedSidecar { return d.cfg.Agent.DetachedSidecars() }

// Names returns the keys of all containers in containerd, with the names that nerdctl or Docker has given them.
func (d *Directory) Names() map[events.Key]string { return d.cfg.Agent.Containers() }

// DockerNames reads the names of all Docker containers from dockerd's files; see events.Client.DockerNames.
func (d *Directory) DockerNames() ([]dockerstate.Names, bool) { return d.cfg.Containerd.DockerNames() }

// DescribePorts lists ports as ranges. IPv6 clients reach all ports of a range, or none.
func DescribePorts(ports, ipv6 []publish.Port) []api.PublishedPort {
	open := make(map[publish.Port]bool, len(ipv6))
	for _, p := range ipv6 {
		open[p] = true
	}
	out := []api.PublishedPort{}
	for _, r := range publish.Ranges(ports) {
		for i, p := range r.Ports() {
			if last := len(out) - 1; i > 0 && out[last].IPv6 == open[p] {
				out[last].Count++
				continue
			}
			out = append(out, api.PublishedPort{
				Protocol: p.ProtocolName(), HostAddress: p.Address(), HostPort: int(p.HostPort), ContainerPort: int(p.Container), Count: 1, Reach: p.Reach(), IPv6: open[p],
			})
		}
	}
	return out
}

// Lease is one of this node's addresses with the DNS settings of its container. It may not have been replicated yet.
//
// DNS reads all leases after each change of any container, and compares them with the previous ones. So a Lease is
// small and comparable, and its lists are joined into strings.
type Lease struct {
	Owner    ipam.Owner
	Addr     netip.Addr
	Network  string
	Hostname string
	Attached bool
	// Unusable is true if the endpoint was rejected, has failed, or was taken down by its CNI client. It keeps its lease and
	// any interface that it already has.
	Unusable   bool
	Multihomed bool // The container has requested other networks too.

	// Known is true once the agent has read the container's labels. Until then the fields below are unset.
	Known          bool
	Names          ipam.LeaseNames
	Connected      bool   // The container has the lease for a connected Docker network.
	Service        string // If empty, a TCP probe applies to the container's own name, and an HTTP probe to no name.
	ServiceByLabel bool   // Service comes from stellar.io/service, and not from compose.
	ComposeService string // as in Endpoint
	Port           uint16 // the TCP port to probe for readiness, or 0 for no probe
	ProbePath      string // if set, the probe is an HTTP request for this path
	// Health is Unhealthy for a paused replica of a service. Otherwise it is Docker's health status, if Service is set and
	// Port is not.
	Health dockerstate.Health
	// Position orders the endpoints of one container: 0 for its first network.
	Position  int
	Links     string     // NAME:ALIAS, joined by commas
	Resolvers string     // addresses, joined by commas
	HostAddr  netip.Addr // see zone.Host.HostAddr
}

// Leases returns this node's leases. node is the node's own address.
func (d *Directory) Leases(node netip.Addr) []Lease {
	// Leases first: the agent shows a container's labels before it marks the lease as attached.
	held := d.cfg.Networks.All()
	index, leases := make(map[ipam.Owner]int, len(held)), make([]Lease, len(held))
	for i, l := range held {
		index[l.Owner] = i
		leases[i] = Lease{Owner: l.Owner, Addr: l.Addr, Network: l.Network, Hostname: l.Hostname, Attached: l.Attached}
	}
	paused, hasDockerEndpoint := d.cfg.Agent.Paused(), false
	d.EndpointsWith(func(e *Endpoint) bool {
		i, hasLease := index[e.Owner]
		if !hasLease {
			return false
		}
		hasDockerEndpoint = hasDockerEndpoint || dockerstate.PlainNamespace(e.Key.Namespace) == dockerstate.Namespace
		l := &leases[i]
		l.Unusable = e.Down || e.State == agent.StateRejected || e.State == agent.StateRetrying
		l.Multihomed = e.Multihomed
		if e.NamesKnown {
			l.setLabels(e, node)
			l.Health = d.healthOf(e, paused[e.Key])
		}
		return false
	})
	if hasDockerEndpoint && !d.usedDocker.Load() && d.dockerd.DaemonPID() != "" {
		d.usedDocker.Store(true)
	}
	return leases
}

// UsedDocker reports whether Leases has ever seen a container of Docker while dockerd ran. A stopped dockerd leaves no
// other trace of the containers that have joined by their labels.
func (d *Directory) UsedDocker() bool { return d.usedDocker.Load() }

// setLabels fills the fields that come from the labels of the endpoint's container.
func (l *Lease) setLabels(e *Endpoint, node netip.Addr) {
	l.Known, l.Names, l.Position, l.Connected = true, e.Names, e.Position, e.ConnectedNetwork != ""
	l.Names.AAAA = l.Names.AAAA && e.IPv6Address.IsValid()
	l.Service, l.ServiceByLabel, l.Port, l.ProbePath = e.Service, e.ServiceByLabel, e.Ready, e.ReadyPath
	l.ComposeService = e.ComposeService
	if e.Secondary { // The node's own address leads through the other interface too.
		l.HostAddr = cmp.Or(e.HostAddress, node)
	}
	for _, a := range e.Resolvers {
		l.Resolvers += a.String() + ","
	}
	for _, link := range e.Links {
		l.Links += link.Name + ":" + link.Alias + ","
	}
}

// healthOf returns Lease.Health. isPaused is true if containerd has paused the container.
func (d *Directory) healthOf(e *Endpoint, isPaused bool) dockerstate.Health {
	switch {
	case e.Service == "":
		return dockerstate.Healthy
	case isPaused:
		return dockerstate.Unhealthy
	case e.Ready != 0 || dockerstate.PlainNamespace(e.Key.Namespace) != dockerstate.Namespace:
		return dockerstate.Healthy
	case d.dockerEvents.Paused(e.Key.ID):
		return dockerstate.Unhealthy
	case e.HealthCheck:
		return d.dockerEvents.Health(e.Key.ID, e.Created)
	}
	return dockerstate.Healthy
}

// HealthErr says why Docker's health checks are being ignored, or returns nil.
func (d *Directory) HealthErr() error { return d.dockerEvents.HealthErr() }
