package node

import (
	"stellar.io/stellar/agent"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// This file says which components read a changed fact again. No function here blocks.

// subscribe registers the callbacks of the parts that exist before their readers.
func (n *Node) subscribe(p *parts) {
	p.Networks.OnChange(func() {
		p.Agent.NetworksChanged()
		p.External.Changed()
		p.Directory.Changed()
		p.Routes.Changed() // A network may have become available, or unavailable.
	})
	n.docker.OnConnectionsChange(func() {
		p.Exits.Changed()
		p.Networks.DockerUseChanged()
		p.Agent.DockerChanged()
		p.Directory.Changed()
		p.offers.Load().Changed()
	})
}

// clusterChanged is called when the replicated nodes, subnets, networks or settings have changed.
func (p *parts) clusterChanged() {
	p.catalog.Changed()
	p.Forwards.Changed()
	p.Networks.Changed()
	p.Ways.Changed()
	p.Routes.Changed()
	p.clients.Changed()
	p.services.Changed()
	p.records.Changed()
}

// hostsChanged is called when a container of any node has come or gone, or its names, readiness or machine have changed.
func (p *parts) hostsChanged() {
	p.Forwards.TargetsChanged()
	p.services.Changed()
	p.records.Changed()
}

// agentChanged implements agent.Config.OnChange.
func (n *Node) agentChanged(p *parts, change agent.Change) {
	p.offers.Load().Changed()
	p.Directory.Changed()
	p.services.Changed()
	if change == agent.InterfaceChanged { // Docker may have given the container another address.
		p.Forwards.TargetsChanged()
	}
}

// containerHinted is called for each event of containerd, even if the agent does not manage the container.
// Discovery reports such containers if they belong to a project. While a Docker network is connected, Docker's
// containers also reserve their names; see localNames.
func (n *Node) containerHinted(p *parts, key events.Key) {
	p.Directory.Changed()
	isDockers := dockerstate.PlainNamespace(key.Namespace) == dockerstate.Namespace
	if isDockers && len(n.docker.Connections()) > 0 {
		p.offers.Load().Changed()
	}
}
