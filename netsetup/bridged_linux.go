package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// bridged is the mode in which the host's ends are ports of one bridge.
type bridged struct {
	n     *Network
	index atomic.Int64 // of the bridge, 0 unknown
	// mac is the bridge's, once one was found: that of an earlier identity of this node
	// stays, for running containers know the gateway by it.
	mac atomic.Pointer[net.HardwareAddr]
	// guarded: ports of the bridge have the filter of guardLoopback; loopback: all have it, and
	// the bridge takes answers to the host's 127.0.0.1 (openLoopback).
	guarded, loopback atomic.Bool
	// strict: the bridge drops what has the source of another network by itself, too, for
	// the moment in which somebody takes the rules away.
	strict atomic.Bool
}

// hardware is the hardware address that the bridge must have.
func (b *bridged) hardware() net.HardwareAddr {
	if mac := b.mac.Load(); mac != nil {
		return *mac
	}
	return bridgeMACFor(b.n.cfg.Node)
}

// keep takes the address of the first bridge that was found for right, if it is one
// that we give.
func (b *bridged) keep(mac net.HardwareAddr) {
	if b.mac.Load() == nil && isBridgeMAC(mac) {
		b.mac.Store(&mac)
	}
}

func (b *bridged) ready() bool       { return b.index.Load() != 0 }
func (b *bridged) version() int64    { return b.index.Load() }
func (b *bridged) capacity(home) int { return MaxEndpoints }
func (b *bridged) full(home) string {
	return "as many as a bridge takes; a node in mode routed takes more"
}

// sysctls are the parameters of the bridge: it forwards, and no container can talk
// IPv6 to the host through it (rogue router advertisements, CVE-2020-10749). For addresses
// of the subnet that are not behind it, those of clients, the host answers ARP at once.
func (b *bridged) sysctls() [][2]string {
	name := b.n.cfg.Bridge
	var more [][2]string
	if b.loopback.Load() {
		more = [][2]string{{sysctlConf4(name, "route_localnet"), "1"}}
	}
	if b.strict.Load() {
		more = append(more, [2]string{sysctlConf4(name, "rp_filter"), "1"})
	}
	return append(more, [][2]string{
		{sysctlConf4(name, "forwarding"), "1"},
		{sysctlConf4(name, "proxy_arp"), "1"},
		{sysctlRoot + "ipv4/neigh/" + name + "/proxy_delay", "0"},
		{sysctlConf6(name, "accept_ra"), "0"},
		{sysctlConf6(name, "disable_ipv6"), "1"},
	}...)
}

// beStrict switches the reverse path filter on, once.
func (b *bridged) beStrict(c *nlx.Conn) error {
	if b.strict.Swap(true) || !b.ready() {
		return nil // or else sync does it
	}
	if err := c.LinkSetIPv4Conf(int(b.index.Load()), nlx.Setting{Number: nlx.ConfRPFilter, Value: 1}); ignoreErrno(err, unix.ENODEV) != nil {
		return fmt.Errorf("set rp_filter of %s: %w", b.n.cfg.Bridge, err)
	}
	return nil
}

// leave removes what routed mode shares.
func (b *bridged) leave(c *nlx.Conn, _ []nlx.Link) error { return removeRouted(c) }

// again makes the bridge anew if it went away under us; a new one has another index.
func (b *bridged) again(ctx context.Context, a *attachment, refused error) (bool, error) {
	if !errors.Is(refused, unix.ENODEV) && !errors.Is(refused, unix.EINVAL) {
		return false, nil
	}
	if err := b.sync(ctx); err != nil {
		return false, err
	}
	return int(b.index.Load()) != a.master, nil
}

func (b *bridged) host(a *attachment) []nlx.Request {
	requests := b.portRequests(a)
	if b.guarded.Load() {
		requests = append(requests, loopbackFilter(a.host, a.index)...)
	}
	return append(requests, setAlias(a.host, a.index, a.alias), setUp(a.host, a.index))
}

// quietPort are the settings of our ports. Nothing is learnt from them and nothing
// flooded to them: the bridge is told where each address is, and answers ARP itself,
// so that no frame is for more than one of them however many there are. All frames
// to link-local groups are judged as others are.
var quietPort = nlx.BridgePort{ProxyARP: true, ProxyARPWiFi: true, GroupFwdMask: 0xffff &^ (1 << 1)} // pause frames end here anyway

// portRequests set the flags of a new port, its FDB entry and its neighbour entry.
func (b *bridged) portRequests(a *attachment) []nlx.Request {
	return []nlx.Request{setBridgePort(a.host, a.index, quietPort), setFDB(a.host, a.index, a.spec.MAC), b.setNeighbour(a.host, a.spec.Addr, a.spec.MAC)}
}

// setNeighbour makes an endpoint's neighbour entry on the bridge. The entry outlives the
// endpoint's link, so it is marked as ours.
func (b *bridged) setNeighbour(c *nlx.Conn, addr netip.Addr, mac net.HardwareAddr) nlx.Request {
	return nlx.Request{Op: "set neighbour " + addr.String(), Send: func() error { return c.NeighSetMarked(int(b.index.Load()), addr, mac, protocol) }}
}

func (b *bridged) refused(_ *attachment, err error) error { return err }

func (b *bridged) guest(a *attachment, dst netip.Prefix) []nlx.Request {
	return []nlx.Request{
		addAddr(a.guest, a.peer, netip.PrefixFrom(a.spec.Addr, b.n.cfg.Subnet.Bits())),
		setUp(a.guest, a.peer),
		setUp(a.guest, loIndex),
		// Permanent: entries that are not share one table of the machine, which by default
		// has room for 1,024.
		setNeighbour(a.guest, a.peer, b.n.cfg.Gateway, b.hardware()),
		addRoute(a.guest, &netlink.Route{LinkIndex: a.peer, Dst: nlx.IPNet(dst), Gw: b.n.cfg.Gateway.AsSlice(), Protocol: protocol}, nil),
	}
}

// entered moves the port if the bridge was made anew before the table knew of it.
func (b *bridged) entered(a *attachment) error {
	now := int(b.index.Load())
	if now == a.master {
		return nil
	}
	if err := nlx.Sequence(append([]nlx.Request{setMaster(a.host, a.index, now)}, b.portRequests(a)...)...); err != nil {
		return fmt.Errorf("move %s to the new bridge: %w", a.name, err)
	}
	return nil
}

func (b *bridged) want(p port) portWant {
	want := portWant{alias: p.alias, mac: hostMACFor(p.Addr), mtu: p.mtu, master: int(b.index.Load()), port: quietPort, loopback: b.guarded.Load()}
	want.port.Hairpin = len(b.n.publisher().Ports(p.Addr)) > 0
	return want
}

func (b *bridged) forget(c *nlx.Conn, addrs []netip.Addr) error {
	bridge := int(b.index.Load())
	if bridge == 0 {
		return nil
	}
	var errs []error
	for _, a := range addrs {
		if err := c.NeighDel(&netlink.Neigh{LinkIndex: bridge, IP: a.AsSlice()}); ignoreErrno(err, unix.ENOENT, unix.ENODEV) != nil {
			errs = append(errs, fmt.Errorf("delete neighbour %s: %w", a, err))
		}
	}
	return errors.Join(errs...)
}

func (b *bridged) notice(w *watch, typ uint16, body []byte) (done bool) {
	wrong := false
	switch typ {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if int64(nl.DeserializeIfInfomsg(body).Index) != b.index.Load() {
			return false
		}
		l, err := nlx.ParseLink(body)
		done, wrong = true, err == nil && (typ == unix.RTM_DELLINK || !b.right(l))
	case unix.RTM_DELADDR:
		wrong = int64(nl.DeserializeIfAddrmsg(body).Index) == b.index.Load()
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		b.entry(w, typ, body)
		return true
	case unix.RTM_DELROUTE:
		r, ok := nlx.ParseRoute(body)
		wrong = ok && r.Dst == b.n.cfg.Subnet
	}
	if wrong {
		w.note(func(s *news) { s.shared = true })
	}
	return done
}

// right compares the bridge's link with what it must be.
func (b *bridged) right(l nlx.Link) bool {
	return l.Up() && l.MTU == b.n.MTU() && l.Group == linkGroup && l.Alias == bridgeAlias &&
		l.HardwareAddr.String() == b.hardware().String()
}

func (b *bridged) sides() []side { return []side{{link: b.n.cfg.Bridge}} }
