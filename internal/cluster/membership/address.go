package membership

import (
	"cmp"
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// ListenAddress returns the address of the node-to-node port, or the zero value if the host has no usable address. In
// order of preference, it uses:
//   - The configured listen address.
//   - The advertised address, if it is assigned to this host.
//   - The address that the cluster last confirmed, if it is still assigned to this host.
//   - The address that PreferAddress has set.
//   - The source address of the default route. This comes last because a VPN may have taken over that route.
func (n *Self) ListenAddress() netip.AddrPort {
	if a := n.opts.Config.Listen; a.IsValid() {
		return a
	}
	if at, err := netip.ParseAddrPort(n.opts.Config.AdvertiseCandidate()); err == nil && hostaddr.InterfaceOf(at.Addr()) != "" {
		return netip.AddrPortFrom(at.Addr(), config.DefaultPort)
	}
	before, _ := n.Remembered()
	confirmed, _ := netip.ParseAddrPort(before.Address)
	if confirmed.IsValid() && hostaddr.InterfaceOf(confirmed.Addr()) != "" {
		return netip.AddrPortFrom(confirmed.Addr(), config.DefaultPort)
	}
	// If the node published an external address, reuse the local address on which it listened during the last probe.
	if s := n.NATStatus(); s.At.IsValid() && hostaddr.InterfaceOf(s.Own.Addr()) != "" {
		return netip.AddrPortFrom(s.Own.Addr(), config.DefaultPort)
	}
	if preferred := n.preferred.Load(); preferred != nil && preferred.IsValid() {
		return netip.AddrPortFrom(*preferred, config.DefaultPort)
	}
	a := hostaddr.Outward()
	// A node that used IPv4 waits for an IPv4 address, because IPv6 may come up first at boot.
	if !a.IsValid() && !confirmed.Addr().Is4() {
		a = hostaddr.OutwardIPv6()
	}
	if a.IsValid() {
		return netip.AddrPortFrom(a, config.DefaultPort)
	}
	return netip.AddrPort{}
}

// PreferAddress sets the address at which the configuration lists this machine as a control node. The zero value means none.
func (n *Self) PreferAddress(a netip.Addr) { n.preferred.Store(&a) }

// LocalAddress is like ListenAddress, but replaces a wildcard address with an actual address of this host.
func (n *Self) LocalAddress() netip.AddrPort {
	at := n.ListenAddress()
	if !at.Addr().IsUnspecified() {
		return at
	}
	addr := n.NATStatus().Published(at, n.opts.Config.AdvertiseCandidate()).Addr()
	if hostaddr.InterfaceOf(addr) == "" {
		addr = cmp.Or(hostaddr.Outward(), addr)
	}
	if addr.Is6() && addr.IsUnspecified() {
		addr = cmp.Or(hostaddr.OutwardIPv6(), addr)
	}
	return netip.AddrPortFrom(addr, at.Port())
}

// LinkAddress returns the IPv4 address that nodes on the same link use as the next hop to this node's containers, even
// if the nodes otherwise talk over IPv6. It returns the zero value if the host has no such address.
func (n *Self) LinkAddress() netip.Addr {
	if a := n.LocalAddress().Addr(); a.Is4() {
		return a
	}
	return hostaddr.Outward()
}

// Advertised returns the address that this node publishes in the replicated state. It is never a DNS name, because
// earlier releases parse it as IP:PORT.
func (n *Self) Advertised() netip.AddrPort {
	at := n.NATStatus().Published(n.ListenAddress(), n.opts.Config.AdvertiseCandidate())
	if at.Addr().IsUnspecified() {
		return n.LocalAddress()
	}
	return at
}

// RaftAddress is the advertised address in the form that the store uses.
func (n *Self) RaftAddress() string { return peer.RaftAddress(n.id.ID, n.Advertised().String()) }

// statusFile is the file in the data directory that stores the NAT status.
const statusFile = "reached.json"

// NATStatus returns the saved result of the last NAT probe. The result says whether other nodes can dial this node, and
// at which address.
func (n *Self) NATStatus() candidates.Status { return candidates.LoadStatus(n.Path(statusFile)) }

// SaveNATStatus writes the NAT status to disk.
func (n *Self) SaveNATStatus(s candidates.Status) error { return s.Save(n.Path(statusFile)) }

// Hidden reports whether the others cannot dial this node.
func (n *Self) Hidden() bool { return n.NATStatus().Hidden }

// ResolveAdvertised resolves the "advertise" setting if it is a DNS name. It saves the resulting IP address for
// Advertised to return.
func (n *Self) ResolveAdvertised(ctx context.Context) {
	name := n.opts.Config.AdvertiseCandidate()
	if !candidates.IsName(name) {
		return
	}
	old := n.NATStatus()
	now := old.Resolved(ctx, n.ListenAddress(), name, candidates.Resolve)
	if now.Name != name {
		n.log.Warn("the advertised name does not resolve yet: publishing the host's address", "name", name)
	}
	if now == old {
		return
	}
	if err := n.SaveNATStatus(now); err != nil {
		n.log.Warn("cannot save the NAT status", "err", err)
	}
}
