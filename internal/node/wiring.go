package node

import (
	"context"
	"fmt"
	"path/filepath"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// dockerImageFile is inside the data directory; see events.Config.
const dockerImageFile = "docker-images.json"

// netConfig says what the kernel is to have. Repairs and losses go to the
// agent, once there is one.
func (n *Node) netConfig(p *parts) netsetup.Config {
	uplinks := hostaddr.Uplinks(n.ListenAddress().Addr())
	if device := p.Ways.Device(); device != "" {
		uplinks = append(uplinks, device)
	}
	lastMTU, saveMTU := rememberMTU(n.opts.Config.DataDir, n.log)
	return netsetup.Config{
		LastMTU: lastMTU, OnMTU: saveMTU,
		Uplinks: uplinks, Tunnel: p.Ways.Device(), ProbePort: monitor.ProbePort,
		Node: n.id.ID, Network: p.Network.Prefix, Subnet: p.Subnet.Prefix, Gateway: p.Subnet.Gateway(),
		Mode: p.Subnet.Mode, MTU: n.opts.Config.MTU, Bridge: n.opts.Config.Bridge, Masquerade: n.opts.Config.Masquerade,
		FastPath:      n.opts.Config.FastPath,
		DNS:           n.opts.Config.DNS.Enabled,
		AgentPorts:    n.guardedPorts(),
		Metrics:       n.opts.Config.OpenMetrics(),
		Logger:        n.log,
		ForbiddenPIDs: func() []int { return []int{p.Containerd.ServerPID()} },
		OnIPv6Status:  p.ipv6Changed,
		OnRepair: func(what, subject string) {
			n.meters.Repaired(what)
			if p := n.current(); p != nil {
				p.Agent.Record("repair", subject, what+" restored")
			}
		},
		OnRevived: func(e netsetup.Endpoint) {
			if p := n.current(); p != nil {
				p.Agent.Lost(e.Owner, e.Ifname+" was down")
			}
		},
		OnIPv6Endpoint: func(o ipam.Owner) {
			if p := n.current(); p != nil {
				p.Agent.IPv6Changed(o)
			}
		},
		OnDockerBridges: func() {
			if p := n.current(); p != nil {
				p.Agent.DockerChanged()
				p.Networks.DockerChanged()
				p.Networks.DockerUseChanged()
			}
		},
		OnLost: func(e netsetup.Endpoint) {
			if p := n.current(); p != nil {
				p.Agent.Lost(e.Owner, e.HostIfname+" has disappeared")
			}
		},
	}
}

// agentNetworks tells the agent about the cluster's networks, and about this node's connected Docker networks.
type agentNetworks struct {
	*networks.Manager
	docker *dockernet.Keeper
}

// ConnectedNetwork implements agent.DockerNetworks.
func (n agentNetworks) ConnectedNetwork(ctx context.Context, name, id string) (string, error) {
	return n.docker.ConnectedNetwork(ctx, name, id)
}

// Connections implements agent.DockerNetworks.
func (n agentNetworks) Connections() map[string]string { return n.docker.Connections() }

// ManagedNetwork implements agent.DockerNetworks.
func (n agentNetworks) ManagedNetwork(name string) (string, error) {
	return n.docker.ManagedNetwork(name)
}

// HasDockerNetworks implements agent.DockerNetworks.
func (n agentNetworks) NamesInterfacesEth(network string) bool {
	return n.docker.NamesInterfacesEth(network)
}

func (n agentNetworks) HasDockerNetworks() bool { return n.docker.HasNetworks() }

// DockerNetworkName implements agent.DockerNetworks.
func (n agentNetworks) DockerNetworkName(ctx context.Context, ref string) (string, error) {
	return n.docker.NetworkName(ctx, ref)
}

// containerd returns the client of containerd's API.
func (n *Node) containerd() (*events.Client, error) {
	c := events.DefaultConfig()
	c.Address = n.opts.Config.Containerd.Address
	c.IgnoreNamespaces = n.opts.Config.Containerd.IgnoreNamespaces
	c.KeepLabel, c.RememberImages = labels.Matters, true
	c.Logger, c.DockerImageFile = n.log, filepath.Join(n.opts.Config.DataDir, dockerImageFile)
	if c.IgnoreNamespaces == nil {
		c.IgnoreNamespaces = []string{}
	}
	client, err := events.New(c)
	if err != nil {
		return nil, fmt.Errorf("containerd: %w", err)
	}
	return client, nil
}

// selfOptions says what membership needs of the other parts.
func (n *Node) selfOptions() membership.Options {
	return membership.Options{
		Config: n.opts.Config, Version: n.opts.Version.Version, Logger: n.log,
		Meters: n.meters, Phase: n.setPhase, ProveLink: n.proveLink, Monitored: n.peers,
		CandidatesChanged: func() {
			if p := n.current(); p != nil {
				p.candidatesChanged()
			}
		},
		Fenced: func(reason error) {
			if p := n.current(); p != nil {
				p.catalog.Changed()
				p.External.Changed()
				p.Agent.Record("fenced", n.id.Name, reason.Error())
			}
		},
	}
}
