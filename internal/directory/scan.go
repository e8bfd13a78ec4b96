package directory

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// scan holds the state of one pass over this node's containers.
type scan struct {
	*Directory
	wanted    Filter
	projects  record.File
	endpoints map[events.Key][]Endpoint
	detached  map[events.Key]bool

	networks    []string          // the names of this node's Stellar networks
	bridges     map[string]string // the result of Config.DockerBridges
	connections map[string]string // the result of Config.Connections

	dockerNames func() ([]dockerstate.Names, bool) // reads Docker's files at the first call
}

func (d *Directory) newScan(wanted Filter) *scan {
	if wanted == nil {
		wanted = func(_, _ string) bool { return true }
	}
	s := &scan{
		Directory: d, wanted: wanted, projects: d.cfg.Networks.Projects(),
		endpoints: map[events.Key][]Endpoint{}, detached: map[events.Key]bool{},
		networks: d.cfg.Networks.Names(), bridges: d.cfg.DockerBridges(), connections: d.Connections(),
		dockerNames: sync.OnceValues(d.DockerNames),
	}
	for _, e := range d.Endpoints() {
		key := plainKey(e.Key)
		s.endpoints[key] = append(s.endpoints[key], e)
	}
	for _, sidecar := range d.DetachedSidecars() {
		s.detached[plainKey(sidecar.Key)] = true
	}
	return s
}

// run asks containerd and then dockerd.
func (s *scan) run(ctx context.Context, list dockerLister) *Snapshot {
	now := &Snapshot{Leases: map[netip.Addr]holder.Lease{}, Connections: s.connections}
	for _, l := range s.cfg.Networks.All() {
		now.Leases[l.Addr] = l
	}
	now.ContainerdErr = s.addContainerd(ctx, now)
	hasDockerNetworks := len(s.bridges) > 0 || len(s.connections) > 0
	switch {
	case !s.hasDocker() && !hasDockerNetworks:
		now.DockerMayStart = true
	case !s.cfg.Containerd.Ignored(dockerstate.Namespace):
		now.DockerErr = s.addDocker(ctx, now, list)
	}
	return now
}

// covers reports whether a completed container belongs in Snapshot.Containers.
func (s *scan) covers(c Container) bool {
	inNetwork := len(c.Networks) > 0 || len(c.Endpoints) > 0
	mainInNetwork := len(s.endpoints[c.MainKey()]) > 0
	isStellars := inNetwork || mainInNetwork || s.projects.Project(c.Project).Recorded
	return isStellars && s.wanted(c.Project, c.ServiceLabel)
}

// complete adds what the agent and DNS know to a container that an engine has described.
func (s *scan) complete(c Container) Container {
	c.Endpoints, c.Addresses = s.endpoints[c.Key], map[string]netip.Addr{}
	c.Stray, c.Detached = s.projects.IsStray(c.ID), s.detached[c.Key]
	for _, e := range c.Endpoints {
		if e.Network != "" {
			c.Networks = append(c.Networks, e.Network)
		}
		switch e.State {
		case agent.StateAttached, agent.StateProvisional, agent.StateShared:
			c.Addresses[e.Network] = e.Address
		}
		c.Aliases = slices.Concat(c.Aliases, []string{e.Hostname, e.Service}, ipam.SplitNames(e.Names.Secondary), ipam.SplitNames(e.Names.Aliases))
		c.PublishedPorts = append(c.PublishedPorts, DescribePorts(e.Ports, e.IPv6Ports)...)
		c.Notice = cmp.Or(c.Notice, s.Notice(e))
	}
	slices.Sort(c.Networks)
	c.Networks = slices.Compact(c.Networks)
	c.PlainEngine = c.PlainEngine && len(c.Networks) == 0
	// The agent knows best which labels to trust. It withholds a stray copy's service, though.
	if label, isKnown := serviceLabelOf(c.Endpoints); isKnown && !c.Stray {
		c.ServiceLabel = label
	}
	c.ServiceLabel = strings.ToLower(c.ServiceLabel)
	c.NotReady = s.whyNotReady(c)
	return c
}

// serviceLabelOf returns the value of stellar.io/service that the agent has accepted for a container's endpoints.
// isKnown is false until the agent has read the container's labels.
func serviceLabelOf(endpoints []Endpoint) (label string, isKnown bool) {
	for _, e := range endpoints {
		// A rejected endpoint may lack the settings of its labels.
		isKnown = isKnown || e.NamesKnown && e.RejectCode == ""
		if e.ServiceByLabel {
			return strings.ToLower(e.Service), true
		}
	}
	return "", isKnown
}

// whyNotReady returns Container.NotReady. One ready endpoint is enough.
func (s *scan) whyNotReady(c Container) (reason string) {
	switch {
	case !c.Running:
		return string(c.State)
	case c.Stray:
		return "it is a stray copy"
	}
	for _, e := range c.Endpoints {
		if e.State != agent.StateAttached && e.State != agent.StateProvisional {
			reason = cmp.Or(reason, e.Reason)
			continue
		}
		why := s.cfg.Readiness.NotReady(e.Owner, e.Address)
		if why == "" {
			return ""
		}
		reason = cmp.Or(reason, why)
	}
	if c.State != api.ServiceRunning {
		return string(c.State)
	}
	return cmp.Or(reason, "it has no address")
}
