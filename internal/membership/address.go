package membership

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/nlx"
	"stellar.io/stellar/internal/peer"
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
		if at, err := netip.ParseAddrPort(before.Address); err == nil && interfaceOf(at.Addr()) != "" {
			return netip.AddrPortFrom(at.Addr(), defaultPort)
		}
	}
	if a := outward(); a.IsValid() {
		return netip.AddrPortFrom(a, defaultPort)
	}
	return netip.AddrPort{}
}

// LinkAddress is the IPv4 address of this host on its link, by which others on the same one send
// packets to its containers: also where all else goes by IPv6. The zero value: it has none.
func (n *Self) LinkAddress() netip.Addr {
	if a := n.ListenAddress().Addr(); a.Is4() {
		return a
	}
	return outward()
}

// outward is the IPv4 address by which the host's packets leave it. A VPN that has taken them is
// passed over: it may end at any time, and the others may not be in it.
func outward() netip.Addr {
	a := leaving()
	if name := interfaceOf(a); name == "" || isWire(name) {
		return a
	}
	for _, name := range defaultInterfaces() {
		if !isWire(name) {
			continue
		}
		for other, p := range addresses() {
			if other == name && p.Addr().Is4() && !p.Addr().IsLinkLocalUnicast() {
				return p.Addr()
			}
		}
	}
	return a
}

// isWire reports whether an interface has a hardware address, as cards have and VPNs have not.
func isWire(name string) bool {
	i, err := net.InterfaceByName(name)
	return err == nil && len(i.HardwareAddr) > 0
}

// defaultInterfaces are those of the main table's default routes, which VPNs leave there. The
// kernel lists the preferred ones first.
func defaultInterfaces() (names []string) {
	text, _ := os.ReadFile("/proc/net/route") // without it there is no choice
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 7 && f[1] == "00000000" && f[7] == "00000000" {
			names = append(names, f[0])
		}
	}
	return names
}

// leaving is the address that the kernel would take for a packet to somewhere outside.
func leaving() netip.Addr {
	// Connecting a datagram socket sends nothing; the kernel only picks the address.
	c, err := net.Dial("udp4", "192.0.2.1:9")
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	if err != nil || local.Addr().IsLoopback() {
		return netip.Addr{}
	}
	return local.Addr()
}

func (n *Self) advertised() netip.AddrPort {
	if a := n.opts.Config.Advertise; a.IsValid() {
		return a
	}
	at := n.ListenAddress()
	if r := n.reached(); r.Own == at && r.At.IsValid() {
		return r.At
	}
	return at
}

// Uplinks are the interfaces by which other nodes' packets come in: the one that has an
// address of this node, and others on the same link, for a host answers for its addresses
// by any of its cards. None: no interface has the address.
func Uplinks(addr netip.Addr) (names []string) {
	var own netip.Prefix
	var others []string
	prefixes := map[string][]netip.Prefix{}
	for name, p := range addresses() {
		if p.Addr() == addr && !own.IsValid() {
			own, names = p, []string{name}
			continue
		}
		if len(prefixes[name]) == 0 {
			others = append(others, name)
		}
		prefixes[name] = append(prefixes[name], p)
	}
	for _, name := range others {
		onLink := slices.ContainsFunc(prefixes[name], func(p netip.Prefix) bool { return p.Masked() == own.Masked() })
		if own.IsValid() && onLink && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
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
		now := place{n.listens, strings.Join(Uplinks(n.listens.Addr()), " ")}
		if now.uplinks == "" && !n.opts.Config.Listen.IsValid() {
			now.at = n.ListenAddress()
			now.uplinks = strings.Join(Uplinks(now.at.Addr()), " ")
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

// interfaceOf is the interface that has an address, "" if none has, or none can be
// listed.
func interfaceOf(addr netip.Addr) string {
	for name, p := range addresses() {
		if p.Addr() == addr {
			return name
		}
	}
	return ""
}

// addresses yields the host's, each with its interface; none if they cannot be listed. It runs
// every second, so it does not list the links, of which each container has one.
func addresses() iter.Seq2[string, netip.Prefix] {
	return func(yield func(string, netip.Prefix) bool) {
		c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer c.Close()
		addrs, _ := c.FamilyAddrs(unix.AF_UNSPEC)
		slices.SortStableFunc(addrs, func(a, b nlx.Addr) int { return cmp.Compare(a.Index, b.Index) })
		var link nlx.Link
		for _, a := range addrs {
			if link.Index != a.Index {
				if link, err = c.LinkByIndex(a.Index); err != nil {
					continue // deleted meanwhile
				}
			}
			if !yield(link.Name, a.Prefix) {
				return
			}
		}
	}
}
