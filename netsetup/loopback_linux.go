package netsetup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// loopbackFilter returns the requests that run tcfilter.DropLoopback on a link, in both directions.
func loopbackFilter(c *nlx.Conn, index int) []nlx.Request {
	requests := []nlx.Request{c.AddClsact(index)}
	for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
		filter := netlink.FilterAttrs{LinkIndex: index, Handle: 1, Parent: parent, Priority: tcfilter.Priority, Protocol: unix.ETH_P_IP}
		requests = append(requests, nlx.Request{Op: "add tc filter", Ignore: unix.EEXIST, Send: func() error { return c.FilterAddClassicBPF(filter, tcfilter.DropLoopback()) }})
	}
	return requests
}

// openLoopback sets route_localnet, so that the kernel accepts replies to 127.0.0.1 from a link. Call guardLoopback
// first, or containers could reach the host's loopback services.
func openLoopback(c *nlx.Conn, index int) error {
	if err := c.LinkSetIPv4Conf(index, nlx.Setting{Number: nlx.ConfRouteLocalnet, Value: 1}); err != nil {
		return fmt.Errorf("set route_localnet of link %d: %w", index, err)
	}
	return nil
}

// guardLoopback adds a tc filter that drops packets for 127.0.0.1 from a container's link. Unlike an nftables rule, the
// filter survives a flush of the ruleset. It is idempotent.
func guardLoopback(c *nlx.Conn, index int) error {
	if err := nlx.Sequence(loopbackFilter(c, index)...); err != nil {
		return fmt.Errorf("%w: link %d: %w", ErrLocalPort, index, err)
	}
	return nil
}

// expose makes a container's ports reachable at the host's 127.0.0.1. It does nothing unless the container publishes
// ports or needsLocalnet is true.
//
// If the kernel does not support the required tc filter, expose normally just logs a warning. It returns an error if
// one of the ports is published only to the host.
func (ls *endpointLinks) expose(ep endpoint) error {
	list := ls.ports.publisher().Ports(ep.Addr)
	if len(list) == 0 && !ls.ports.forwarding.ports.needsLocalnet(ep.Addr) {
		return nil
	}
	err := ls.withConn(func(c *nlx.Conn) error {
		if ep.Routed {
			if err := guardLoopback(c, ep.HostIndex); err != nil {
				return err
			}
			return openLoopback(c, ep.HostIndex)
		}
		if err := ls.node.bridge.openLoopback(c); err != nil {
			return err
		}
		return nlx.Sequence(setBridgePort(c, ep.HostIndex, ls.want(ep).link.port))
	})
	if errors.Is(err, ErrLocalPort) && !slices.ContainsFunc(list, func(p publish.Port) bool { return p.Reach() == publish.Host }) {
		ls.log.Warn("published ports are not reachable at 127.0.0.1", "interface", ep.HostIfname, "err", err)
		return nil
	}
	return err
}

// openLoopback enables route_localnet on the bridge, unless that is already done.
//
// The sysctl alone would let containers reach the host's loopback services. Every current and future port therefore
// gets a tc filter that drops loopback packets. A single filter on the bridge itself would drop valid replies too,
// because br_netfilter has already translated their address back to 127.0.0.1 at that point.
func (b *bridge) openLoopback(c *nlx.Conn) error {
	if b.loopback.Load() {
		return nil
	}
	b.guarded.Store(true)
	for _, ep := range b.table.all() {
		if err := guardLoopback(c, ep.HostIndex); err != nil && !errors.Is(err, unix.ENODEV) {
			b.guarded.Store(false)
			return err
		}
	}
	b.loopback.Store(true) // From now on, repairs also restore route_localnet.
	return openLoopback(c, b.ifindex())
}
