package node

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/ipam"
)

func (n *Node) newCatalog() *catalog.Keeper {
	c := n.opts.Config
	return catalog.New(catalog.Config{
		Node: n.id.ID, Name: n.id.Name, Version: n.opts.Version.Version, RunDir: c.RunDir, DataDir: c.DataDir,
		BootID: membership.BootID(), Listeners: n.opts.Listeners, Pinner: bridgepin.NewClients(-1, n.applyDiscoveryPins), Logger: n.log,
		IsConnected: n.docker.Connects, DockerSocket: c.Docker.Address,
	})
}

// applyDiscoveryPins installs the discovery catalog's firewall rules; see noderules.DiscoveryPin. While the node is
// starting, it does nothing, and the previous agent's rules remain active. The catalog calls it again after
// connectCatalog.
func (n *Node) applyDiscoveryPins(pins []noderules.DiscoveryPin) error {
	p := n.pinned.Load()
	if p == nil {
		return nil
	}
	p.relays.SetPins(pinsByClient(pins))
	return p.Net.SetDiscoveryPins(pins)
}

// pinsByClient groups the pins by the short ID of their client. A client is listed on its own discovery socket, so one
// of the pins names the container behind its bridge port.
func pinsByClient(pins []noderules.DiscoveryPin) map[string][]control.Pin {
	containerAt := map[string]string{}
	for _, p := range pins {
		containerAt[p.Port] = p.Container
	}
	byClient := map[string][]control.Pin{}
	for _, p := range pins {
		client, pin := containerAt[p.Client], control.Pin{Addr: p.Addr, Container: p.Container}
		areKnown := client != "" && pin.Container != ""
		if areKnown && !slices.Contains(byClient[client], pin) {
			byClient[client] = append(byClient[client], pin)
		}
	}
	return byClient
}

// connectCatalog connects the discovery catalog to the cluster, so that it receives live container reports. Before this
// call, the discovery sockets answer from the reports saved on disk.
func (n *Node) connectCatalog(ctx context.Context, p *parts) error {
	n.pinned.Store(p)
	n.catalog.Changed()
	n.catalog.Connect(ctx, catalog.Sources{
		Cluster: p.Member,
		Follow:  func(ctx context.Context, publish func(*directory.Snapshot)) { p.Directory.Follow(ctx, nil, publish) },
		Removed: func() bool { return p.Removed() != nil },
		Watch: func(ctx context.Context, node ipam.NodeID, address, network string, each func([]byte) error) error {
			if p.Port == nil {
				return api.Errorf(api.CodeUnreachable, "this node has no node-to-node port")
			}
			return p.Client(node, address).WatchContainers(ctx, network, each)
		},
		Unreachable: func(node ipam.NodeID) bool { return isUnreachable(n.peers().Of(node)) },
	})
	return nil
}

func (n *Node) checkDiscovery() []api.Check {
	checks := append(n.catalog.Checks(), n.networkBackend.EndedDiscoveryChecks()...)
	if p := n.current(); p != nil {
		checks = append(checks, n.catalog.NamesakeChecks(p.Networks.Placements)...)
	}
	return checks
}

// UnroutedApps implements diagnose.Node.
func (n *Node) UnroutedApps() []catalog.UnroutedApp { return n.catalog.UnroutedApps() }

func isUnreachable(p monitor.Peer) bool { return p.State == monitor.Dead || p.Missing }
