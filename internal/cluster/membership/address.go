package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// addressPause is between two looks at the host's address.
const addressPause = time.Second

// ListenAddress is where other nodes reach this one: as configured; else where the
// cluster last confirmed this node, while the host has that address, for a VPN may have
// taken the default route; else the address by which the host's packets leave it. The
// zero value: nowhere, for the host has no way out and nothing was configured.
func (n *Self) ListenAddress() netip.AddrPort {
	if a := n.opts.Config.Listen; a.IsValid() {
		return a
	}
	if before, known := n.Remembered(); known {
		if at, err := netip.ParseAddrPort(before.Address); err == nil && hostaddr.InterfaceOf(at.Addr()) != "" {
			return netip.AddrPortFrom(at.Addr(), defaultPort)
		}
	}
	if s := n.natStatus(); s.At.IsValid() && hostaddr.InterfaceOf(s.Own.Addr()) != "" { // it has published another
		return netip.AddrPortFrom(s.Own.Addr(), defaultPort)
	}
	if a := hostaddr.Outward(); a.IsValid() {
		return netip.AddrPortFrom(a, defaultPort)
	}
	return netip.AddrPort{}
}

// localAddress is ListenAddress, with an address of this host in place of "all".
func (n *Self) localAddress() netip.AddrPort {
	at := n.ListenAddress()
	if !at.Addr().IsUnspecified() {
		return at
	}
	addr := n.natStatus().Published(at, n.opts.Config.AdvertiseCandidate()).Addr()
	if hostaddr.InterfaceOf(addr) == "" {
		addr = cmp.Or(hostaddr.Outward(), addr)
	}
	return netip.AddrPortFrom(addr, at.Port())
}

// LinkAddress is the IPv4 address of this host on its link, by which others on the same one send
// packets to its containers: also where all else goes by IPv6. The zero value: it has none.
func (n *Self) LinkAddress() netip.Addr {
	if a := n.localAddress().Addr(); a.Is4() {
		return a
	}
	return hostaddr.Outward()
}

// advertised is the address that this node publishes in the replicated state. It is never a name:
// earlier versions read it as IP:PORT.
func (n *Self) advertised() netip.AddrPort {
	at := n.natStatus().Published(n.ListenAddress(), n.opts.Config.AdvertiseCandidate())
	if at.Addr().IsUnspecified() {
		return n.localAddress()
	}
	return at
}

// listener opens the socket for the other nodes. At the start of a machine its network
// may come later than the agent: then the socket waits for the address.
func (n *Self) listener(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	if l := n.listening.take(at); l != nil {
		return l, nil
	}
	l, err := peer.Listen(ctx, at)
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		n.log.Warn("the host does not have the address for other nodes yet", "listen", at)
		return peer.ListenAhead(ctx, at)
	}
	return l, err
}

// followAddress has the node made anew when its host has got another address, as a lease
// of DHCP or a person gives it: nothing reaches the port at the old one any more. So it
// does when the first address comes, and when the address is on another interface than
// before, which is to forward then: a bridge or a bond took the uplink in, or it was
// renamed. Two looks must agree, and the old address must be gone from every interface,
// for a host's packets may leave it by another way for a while. With --listen the address
// is what was asked for, and stays. What runs loses nothing: the kernel keeps it.
func (n *Member) followAddress(ctx context.Context) error {
	tick := time.NewTicker(addressPause)
	defer tick.Stop()
	type place struct {
		at      netip.AddrPort
		uplinks string
	}
	is := place{n.listens, n.uplinks}
	var seen place
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		now := place{n.listens, strings.Join(hostaddr.Uplinks(n.listens.Addr()), " ")}
		if now.uplinks == "" && !n.opts.Config.Listen.IsValid() {
			now.at = n.ListenAddress()
			now.uplinks = strings.Join(hostaddr.Uplinks(now.at.Addr()), " ")
		}
		if now == is || now.uplinks == "" {
			seen = place{}
			continue
		}
		if now != seen {
			seen = now
			continue
		}
		n.log.Info("the host has another address for other nodes: listening there", "was", is.at, "on", is.uplinks, "is", now.at, "now_on", now.uplinks)
		n.StartAnew()
		return nil
	}
}
