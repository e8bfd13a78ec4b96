package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// bridgePath is the datapath of an endpoint whose host end is a port of the bridge.
type bridgePath struct {
	*bridge
	ports *publishing
}

// quietPort are the settings of our ports. Nothing is learnt from them and nothing
// flooded to them: the bridge is told where each address is, and answers ARP itself,
// so that no frame is for more than one of them however many there are. All frames
// to link-local groups are judged as others are.
var quietPort = nlx.BridgePort{ProxyARP: true, ProxyARPWiFi: true, GroupFwdMask: 0xffff &^ (1 << 1)} // pause frames end here anyway

func (b bridgePath) hostRequests(a *attachment) []nlx.Request {
	requests := b.portRequests(a)
	if b.guarded.Load() {
		requests = append(requests, loopbackFilter(a.host, a.index)...)
	}
	return append(requests, setAlias(a.host, a.index, a.alias), setUp(a.host, a.index))
}

func (b bridgePath) containerRequests(a *attachment, dst netip.Prefix) []nlx.Request {
	route := &netlink.Route{LinkIndex: a.peer, Dst: nlx.IPNet(dst), Gw: a.network.gateway.AsSlice(), Protocol: protocol}
	addrFlags := 0
	if a.spec.OwnTable {
		route.Table, route.Flags, addrFlags = ownTable, unix.RTNH_F_ONLINK, unix.IFA_F_NOPREFIXROUTE
	}
	return []nlx.Request{
		addAddrWith(a.guest, a.peer, netip.PrefixFrom(a.spec.Addr, a.network.Subnet.Bits()), addrFlags),
		setUp(a.guest, a.peer),
		setUp(a.guest, loIndex),
		// Permanent: entries that are not share one table of the machine, which by default
		// has room for 1,024.
		setNeighbour(a.guest, a.peer, a.network.gateway, b.hardware()),
		addRoute(a.guest, route, nil),
	}
}

func (b bridgePath) want(ep endpoint) linkState {
	want := linkState{alias: ep.alias, mac: hostMACFor(ep.Addr), mtu: ep.mtu, master: b.ifindex(), port: quietPort, loopback: b.guarded.Load()}
	want.port.Hairpin = len(b.ports.publisher().Ports(ep.Addr)) > 0
	return want
}

func (b bridgePath) planEntries(c *nlx.Conn, ep endpoint, have entries) ([]fix, error) {
	var requests []nlx.Request
	if !have.fdb {
		requests = append(requests, setFDB(c, ep.HostIndex, ep.MAC))
	}
	if !neighbourRight(ep, have.neighbour) {
		requests = append(requests, b.setNeighbour(c, ep.Addr, ep.MAC))
	}
	if len(requests) == 0 {
		return nil, nil
	}
	return []fix{{"neighbour", requests}}, nil
}

// portRequests set the flags of a new port, its FDB entry and its neighbour entry.
func (b *bridge) portRequests(a *attachment) []nlx.Request {
	return []nlx.Request{setBridgePort(a.host, a.index, quietPort), setFDB(a.host, a.index, a.spec.MAC), b.setNeighbour(a.host, a.spec.Addr, a.spec.MAC)}
}

// setNeighbour makes an endpoint's neighbour entry on the bridge. The entry outlives the
// endpoint's link, so it is marked as ours.
func (b *bridge) setNeighbour(c *nlx.Conn, addr netip.Addr, mac net.HardwareAddr) nlx.Request {
	return nlx.Request{Op: "set neighbour " + addr.String(), Send: func() error { return c.NeighSetMarked(b.ifindex(), addr, mac, protocol) }}
}

// deleteNeighbours deletes the entries that setNeighbour made for addresses.
func (b *bridge) deleteNeighbours(c *nlx.Conn, addrs []netip.Addr) error {
	index := b.ifindex()
	if index == 0 {
		return nil
	}
	var errs []error
	for _, a := range addrs {
		if err := c.NeighDel(&netlink.Neigh{LinkIndex: index, IP: a.AsSlice()}); ignoreErrno(err, unix.ENOENT, unix.ENODEV) != nil {
			errs = append(errs, fmt.Errorf("delete neighbour %s: %w", a, err))
		}
	}
	return errors.Join(errs...)
}
