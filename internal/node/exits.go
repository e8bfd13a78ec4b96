package node

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"

	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/network/exits"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

func (n *Node) newExitKeeper() *exits.Keeper {
	c := n.opts.Config
	return exits.New(exits.Config{
		Self: n.id.ID, File: filepath.Join(c.DataDir, exits.File), Tunnel: c.Tunnel.Interface, Namespace: -1, Docker: n.docker, Logger: n.log,
	})
}

// RestoreExits keeps the networks with an exit off this machine's address although the agent cannot start. Docker starts
// its containers at boot even then.
func RestoreExits(dataDir string) error {
	return exits.RestoreLocks(filepath.Join(dataDir, exits.File), -1)
}

// discardSavedExit removes the exit's locks from a node without a cluster. Such locks come from a saved nftables ruleset.
func (n *Node) discardSavedExit() {
	if n.HasCluster() || n.exits.State().Spec.Active {
		return
	}
	if _, err := net.InterfaceByName(n.opts.Config.Tunnel.Interface); err == nil {
		return // An agent has set up this host since its boot.
	}
	if err := exitlock.Remove(-1); err != nil && !errors.Is(err, fs.ErrPermission) {
		n.log.Warn("cannot discard a stale exit from a saved ruleset", "err", err)
	}
}

// followExits connects the exits to the cluster's state and to the forwarded ports.
func (p *parts) followExits() {
	peers := func() []routes.Peer {
		if w := p.wants.Load(); w != nil {
			return w.Peers
		}
		return nil
	}
	addresses := func(ctx context.Context, node ipam.Node) ([]netip.Addr, error) {
		if p.Port == nil {
			return nil, errors.New("this node has no port for other nodes")
		}
		return p.Client(node.ID, node.Address).PublicAddresses(ctx)
	}
	p.Exits.Follow(exits.Sources{Cluster: p.Member, Peers: peers, RoleChanged: p.Forwards.Changed, PublicAddresses: addresses})
}

// exitsFirst is the kernel for the networks' manager. It applies the exits before containers can use a new subnet or a
// new IPv6 prefix.
type exitsFirst struct {
	*netsetup.Network
	exits *exits.Keeper
}

// SetNetworks implements networks.Kernel.
func (k exitsFirst) SetNetworks(ctx context.Context, specs []netsetup.NetworkSpec, grants []netsetup.Grant) error {
	k.exits.Sync(ctx)
	return k.Network.SetNetworks(ctx, specs, grants)
}

// SetIPv6 implements networks.Kernel.
func (k exitsFirst) SetIPv6(ctx context.Context, prefix netip.Prefix) error {
	k.exits.SetIPv6(ctx, prefix)
	return k.Network.SetIPv6(ctx, prefix)
}
