package netsetup

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
)

// admit gives a link that is not up yet the right to speak for the endpoint.
func (a *attachment) admit() error {
	return a.n.guard.admit(a.name, admission{owner: a.spec.Owner, index: a.index, mac: a.spec.MAC, addr: a.spec.Addr, routed: a.network.routed})
}

// GuardPorts names the ports of other nodes' agents, which no container of this node may reach.
// 0.0.0.0 stands for addresses that only the other node knows: it refuses there what comes from a
// container. It replaces the earlier list.
func (n *Network) GuardPorts(ports []netip.AddrPort) error { return n.guard.changeNodes(&ports, nil) }

// syncGuard makes the guard's tables what they must be for the endpoints that the
// table of ports has. The first time, what an earlier process admitted stays.
func (n *Network) syncGuard(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c, err := n.conn()
	if err != nil {
		return err
	}
	defer n.release(c)
	err = n.guard.sync(func(admitted, recorded map[string]admission) map[string]admission {
		return n.admissions(c, admitted, recorded)
	})
	if err != nil {
		return fmt.Errorf("nftables tables %s: %w", tablesName, err)
	}
	return nil
}

// admissions decides who must be in the sets: every port of the table, and the
// links of attaches at work; but nobody whose network is gone, for his address now belongs
// to another one, or whose network the kernel does not isolate.
func (n *Network) admissions(c *nlx.Conn, admitted, recorded map[string]admission) map[string]admission {
	want, networks := make(map[string]admission, len(admitted)), n.networks.Load()
	for name, a := range admitted {
		if n.table.held(a.owner) && !networks.lacksSubnetAt(a.addr) {
			want[name] = a
		}
	}
	for _, p := range n.table.all() {
		if _, ok := want[p.HostIfname]; ok {
			continue
		}
		if networks.isLeftover(p) || p.Apart && n.isolationFault(p.Addr) != nil {
			continue
		}
		a := admission{owner: p.Owner, index: p.HostIndex, addr: p.Addr, mac: p.MAC, routed: p.Routed}
		for _, known := range []admission{admitted[p.HostIfname], recorded[p.HostIfname]} {
			if a.mac == nil && known.addr == p.Addr {
				a.mac = known.mac
			}
		}
		if a.mac == nil {
			a.mac = n.guestMAC(c, p)
		}
		n.table.change(p.HostIndex, func(p *port) { p.MAC = a.mac })
		want[p.HostIfname] = a
	}
	return want
}

// lacksSubnetAt reports whether a named network has the address, in a prefix without a subnet of this node.
func (r *networkList) lacksSubnetAt(a netip.Addr) bool {
	w := r.of(a)
	return w.named && !w.Subnet.IsValid()
}

// isLeftover reports whether a port's network is gone, also if another one has its prefix now.
func (r *networkList) isLeftover(p port) bool {
	return p.Apart && (!r.of(p.Addr).named || r.lacksSubnetAt(p.Addr))
}

// dismissLeftovers cuts off the ports whose network is gone.
func (n *Network) dismissLeftovers(networks *networkList) error {
	var indexes []int
	for _, p := range n.table.all() {
		if networks.isLeftover(p) {
			indexes = append(indexes, p.HostIndex)
		}
	}
	return n.guard.dismiss(indexes...)
}

// guestMAC is the hardware address of an endpoint that was made before there was
// a guard. What the container's end has is believed only as far as it takes
// nothing from others: not the bridge's, and nothing derived from an address.
func (n *Network) guestMAC(c *nlx.Conn, p port) net.HardwareAddr {
	derived := MACFor(p.Addr)
	l, err := c.LinkByIndex(p.HostIndex)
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
	return n.guard.changeNodes(&ports, &tunnelled)
}
