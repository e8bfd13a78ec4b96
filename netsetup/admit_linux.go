package netsetup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// admit gives a link that is not up yet the right to speak for the endpoint.
func (a *attachment) admit() error {
	return a.links.filters.guard.admit(a.name, admission{
		owner: a.spec.Owner, index: a.index, mac: a.spec.MAC, addr: a.spec.Addr, routed: a.routing.network.routed, secondary: a.spec.Secondary,
	})
}

// GuardPorts names the ports of other nodes' agents, which no container of this node may reach.
// 0.0.0.0 stands for addresses that only the other node knows: it refuses there what comes from a
// container, unless this host cannot mark packets because it is in a user namespace. GuardPorts replaces the earlier list.
func (n *Network) GuardPorts(ports []netip.AddrPort) error {
	if err := n.updateRules(context.Background(), func(node *noderules.Node) { node.Agents = sortedPorts(ports) }); err != nil {
		return fmt.Errorf("protect %d ports of other agents: %w", len(ports), err)
	}
	return nil
}

func sortedPorts(ports []netip.AddrPort) []netip.AddrPort {
	return slices.Compact(slices.SortedFunc(slices.Values(ports), netip.AddrPort.Compare))
}

// syncGuard makes the source filter admit the known endpoints.
func (fs *filters) syncGuard(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := fs.withConn(func(c *nlx.Conn) error {
		return fs.guard.sync(func(admitted map[string]admission) map[string]admission {
			return fs.admissions(c, admitted, nil)
		})
	})
	if err != nil {
		return fmt.Errorf("nftables tables %s: %w", layout.Table, err)
	}
	return nil
}

// admissions returns the elements of the guard's sets: all endpoints, and the links of attaches in
// progress. It omits those whose network is gone or is not isolated by the kernel. installed has the MAC
// addresses that an earlier process has admitted.
func (fs *filters) admissions(c *nlx.Conn, admitted map[string]admission, installed map[string]noderules.Endpoint) map[string]admission {
	want, networks := make(map[string]admission, len(admitted)), fs.networks.Load()
	for name, a := range admitted {
		if fs.table.locked(a.owner) && !networks.lacksSubnetAt(a.addr) {
			want[name] = a
		}
	}
	for _, ep := range fs.table.all() {
		if _, ok := want[ep.HostIfname]; ok {
			continue
		}
		if networks.isLeftover(ep) || ep.Apart && fs.isolationFault(ep.Addr) != nil {
			continue
		}
		a := admission{owner: ep.Owner, index: ep.HostIndex, addr: ep.Addr, mac: ep.MAC, routed: ep.Routed}
		for _, known := range []noderules.Endpoint{admitted[ep.HostIfname].describe(), installed[ep.HostIfname]} {
			if a.mac == nil && known.Addr == ep.Addr {
				a.mac = known.MAC
			}
			a.secondary = a.secondary || known.Secondary && known.Addr == ep.Addr
		}
		if a.mac == nil {
			a.mac = guestMAC(c, ep)
		}
		fs.table.change(ep.HostIndex, func(ep *endpoint) { ep.MAC = a.mac })
		want[ep.HostIfname] = a
	}
	return want
}

// lacksSubnetAt reports whether a named network has the address, in a prefix without a subnet of this node.
func (r *networkList) lacksSubnetAt(a netip.Addr) bool {
	w := r.of(a)
	return w.named && !w.Subnet.IsValid()
}

// isLeftover reports whether an endpoint's network is gone, also if another one has its prefix now.
func (r *networkList) isLeftover(ep endpoint) bool {
	return ep.Apart && (!r.of(ep.Addr).named || r.lacksSubnetAt(ep.Addr))
}

// dismissLeftovers cuts off the endpoints whose network is gone.
func (fs *filters) dismissLeftovers(networks *networkList) error {
	var indexes []int
	for _, ep := range fs.table.all() {
		if networks.isLeftover(ep) {
			indexes = append(indexes, ep.HostIndex)
		}
	}
	return fs.guard.revoke(indexes...)
}

// guestMAC is the hardware address of an endpoint that was made before there was
// a guard. What the container's end has is believed only as far as it takes
// nothing from others: not the bridge's, and nothing derived from an address.
func guestMAC(c *nlx.Conn, ep endpoint) net.HardwareAddr {
	derived := MACFor(ep.Addr)
	l, err := c.LinkByIndex(ep.HostIndex)
	if err != nil || l.NetNsID == nlx.NoNSID {
		return derived
	}
	guest, err := c.LinkIn(l.NetNsID, l.ParentIndex)
	if err != nil || !validMAC(guest.HardwareAddr) || guest.HardwareAddr[0] == macLocal && (guest.HardwareAddr[1] == macContainer || guest.HardwareAddr[1] == macHost || guest.HardwareAddr[1] == macBridge) {
		return derived
	}
	return guest.HardwareAddr
}

// GuardNodes is GuardPorts and BlockPlainTo in one transaction.
func (n *Network) GuardNodes(ports []netip.AddrPort, tunnelled []netip.Prefix) error {
	n.fast.block(&n.fast.blocked.to, tunnelled)
	err := n.updateRules(context.Background(), func(node *noderules.Node) { node.Agents, node.TunnelTo = sortedPorts(ports), sortedPrefixes(tunnelled) })
	if err != nil {
		return fmt.Errorf("set anti-spoofing rules for %d nodes and %d tunnelled subnets: %w", len(ports), len(tunnelled), err)
	}
	return nil
}
