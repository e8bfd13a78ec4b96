package agent

import (
	"context"
	"slices"

	"stellar.io/stellar/events"
)

// A connected network is an ordinary Docker network that `stellar docker connect` has added to a Stellar network. The
// agent treats each container in it as if a label requested that Stellar network. The container therefore has two
// interfaces: one from Docker and one from Stellar.

// seemsConnected reports, without asking dockerd, whether one of a container's Docker networks is connected.
func (a *Agent) seemsConnected(c *events.Container) bool {
	if c.Docker == nil {
		return false
	}
	connections := a.cfg.Networks.Connections()
	return slices.ContainsFunc(c.Docker.Networks, func(name string) bool { return connections[name] != "" })
}

// connectedLink returns the DockerLink for container c in the named Docker network. If that Docker network is connected
// to a Stellar network, link.Network is the Stellar network's name. Otherwise link.Network is empty.
func (a *Agent) connectedLink(ctx context.Context, c *events.Container, name string) (link DockerLink, err error) {
	endpoint := c.Docker.Endpoints[name]
	link = DockerLink{DockerNetwork: name, Addr: endpoint.Addr, Connected: true}
	link.Network, err = a.cfg.Networks.ConnectedNetwork(ctx, name, endpoint.NetworkID)
	return link, err
}

// connection finds out which of the container's Docker networks is connected to the given Stellar network. It returns
// that Docker network's link, or the zero DockerLink if there is none.
func (c *container) connection(network string) DockerLink {
	if i := slices.IndexFunc(c.dockerLinks, func(l DockerLink) bool { return l.Connected && l.Network == network }); i >= 0 {
		return c.dockerLinks[i]
	}
	return DockerLink{}
}

// followsDocker reports whether the configuration of r's endpoint depends on a Docker network. r must have an endpoint.
// Docker can change a container's link or address at any time, so the agent repeats the attach at every inspection to
// keep such an endpoint up to date.
//
// After `stellar docker disconnect`, the endpoint needs one last update. The check of r.endpoint.Connected covers that
// case.
func (c *container) followsDocker(r *record) bool {
	isBesideDocker := r.endpoint.Secondary && c.choice.Docker != nil
	return r.onDockerBridge() || isBesideDocker || r.endpoint.Connected || c.connection(r.shared.network).Connected
}
