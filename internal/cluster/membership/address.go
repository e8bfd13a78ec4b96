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

// ListenAddress is where other nodes reach this one: as configured; else the advertised address, if
// the host has it; else where the cluster last confirmed this node, while the host has that address,
// for a VPN may have taken the default route; else the address by which the host's packets leave it.
// The zero value: nowhere, for the host has no way out and nothing was configured.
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
	if s := n.NATStatus(); s.At.IsValid() && hostaddr.InterfaceOf(s.Own.Addr()) != "" { // it has published another
		return netip.AddrPortFrom(s.Own.Addr(), config.DefaultPort)
	}
	a := hostaddr.Outward()
	if !a.IsValid() && !confirmed.Addr().Is4() { // a node that had IPv4 waits for it: at boot, IPv6 may come first
		a = hostaddr.OutwardIPv6()
	}
	if a.IsValid() {
		return netip.AddrPortFrom(a, config.DefaultPort)
	}
	return netip.AddrPort{}
}

// LocalAddress is ListenAddress, with an address of this host in place of "all".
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

// LinkAddress is the IPv4 address of this host on its link, by which others on the same one send
// packets to its containers: also where all else goes by IPv6. The zero value: it has none.
func (n *Self) LinkAddress() netip.Addr {
	if a := n.LocalAddress().Addr(); a.Is4() {
		return a
	}
	return hostaddr.Outward()
}

// Advertised is the address that this node publishes in the replicated state. It is never a name:
// earlier versions read it as IP:PORT.
func (n *Self) Advertised() netip.AddrPort {
	at := n.NATStatus().Published(n.ListenAddress(), n.opts.Config.AdvertiseCandidate())
	if at.Addr().IsUnspecified() {
		return n.LocalAddress()
	}
	return at
}

// RaftAddress is the advertised address in the form that the store uses.
func (n *Self) RaftAddress() string { return peer.RaftAddress(n.id.ID, n.Advertised().String()) }

// statusFile is inside the data directory.
const statusFile = "reached.json"

// NATStatus is the stored result of the probes of this node's address.
func (n *Self) NATStatus() candidates.Status { return candidates.LoadStatus(n.Path(statusFile)) }

// SaveNATStatus stores what NATStatus returns.
func (n *Self) SaveNATStatus(s candidates.Status) error { return s.Save(n.Path(statusFile)) }

// Hidden reports whether the others cannot dial this node.
func (n *Self) Hidden() bool { return n.NATStatus().Hidden }

// ResolveAdvertised looks up the configured name, if there is one, and stores its address.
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
