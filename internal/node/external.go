package node

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path/filepath"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/attachments/owned"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// newExternal returns the keeper of the node's external services. The parts must have their agent.
func (n *Node) newExternal(p *parts) *external.Keeper {
	c := n.opts.Config
	return external.New(external.Config{
		File: filepath.Join(c.DataDir, external.File), Mounts: external.Mounts(c.RunDir), Logger: n.log,
		Endpoints: owned.Endpoints{Agent: p.Agent, CNINetwork: external.Namespace},
		View:      func() external.View { return n.externalView(p) }, CanLease: p.canLease, Revision: p.latestRevision,
	})
}

func (n *Node) externalView(p *parts) external.View {
	v := external.View{Ranges: []netip.Prefix{p.Network.Prefix}, AgentPorts: n.ownPorts(), Removed: p.Removed()}
	subnets := map[string]netip.Prefix{}
	for _, s := range p.Networks.Subnets() {
		subnets[s.Network] = s.Prefix
	}
	for _, name := range p.Networks.Names() {
		network := external.Network{Name: name, Subnet: subnets[name], Gateway: netsetup.RoutedGateway, Internal: p.Networks.Internal(name)}
		if name == p.Network.Name {
			network.Gateway = p.Gateway()
		}
		v.Networks = append(v.Networks, network)
	}
	p.View(func(s *ipam.State) { v.Ranges, v.Peers = append(v.Ranges, s.Ranges()...), peerAddresses(s, n.id.ID) })
	return v
}

// peerAddresses maps the addresses at which this node would reach other nodes to their names. It leaves out the private
// addresses of nodes on other LANs, because a device on this node's LAN may have the same address.
func peerAddresses(s *ipam.State, self ipam.NodeID) map[netip.Addr]string {
	peers := map[netip.Addr]string{}
	own, _ := s.Facts(self)
	for node := range s.Nodes() {
		if node.Removed || node.ID == self {
			continue
		}
		facts, _ := s.Facts(node.ID)
		advertised, _ := netip.ParseAddrPort(node.Address) // A node without an address adds none.
		for _, addr := range []netip.Addr{advertised.Addr(), facts.Link} {
			reachable := facts.LAN == own.LAN || candidates.Public(addr)
			if addr.IsValid() && reachable {
				peers[addr] = node.Name
			}
		}
	}
	return peers
}

// ownPorts returns the host's ports that the agent uses: its TCP listeners, the tunnel and the probes between nodes.
func (n *Node) ownPorts() (ports external.Ports) {
	add := func(protocol uint8, port uint16) {
		ports = append(ports, external.PortRange{Protocol: protocol, First: port, Last: port})
	}
	for _, listener := range n.agentPorts() {
		add(unix.IPPROTO_TCP, listener.Port())
	}
	add(unix.IPPROTO_UDP, cmp.Or(n.opts.Config.Tunnel.Port, n.ListenAddress().Port()))
	add(unix.IPPROTO_UDP, monitor.ProbePort)
	return ports
}

// latestRevision implements external.Config.Revision.
func (p *parts) latestRevision(ctx context.Context) (latest ipam.Revision, err error) {
	if err := p.Store.LinearizableRead(ctx); err != nil {
		return latest, err
	}
	p.View(func(s *ipam.State) {
		latest.Generation, _ = s.Generation()
		latest.Index = s.Index()
	})
	return latest, nil
}

// canLease implements external.Config.CanLease.
func (p *parts) canLease(network string) error {
	_, giveBack, err := p.Networks.Borrow(network, func() {})
	switch {
	case err == nil:
		giveBack()
		return nil
	case errors.Is(err, ipam.ErrNoAvailableIP):
		return api.Errorf(api.CodeExhausted, "this node has no free address in network %s", network).WithHint("`stellar ipam ls` shows the subnets")
	}
	return api.Errorf(api.CodeConflict, "%s", err.Error())
}
