package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
)

// A node accepts relayed packets only from its tunnel. The relay's own route to a node of its LAN is a plain one, so the
// relay routes the packets that it passes on by a second table:
//
//	32764: from SUBNET iif stellar-wg lookup main   (the relay's WireGuard clients)
//	32764: to TRANSIT lookup main                   (the relay's forwarded ports)
//	32765: iif stellar-wg lookup 1470018

// relayTable leads the subnets of SetRelayedSubnets into the tunnel.
const relayTable = uplinks.LastExitTable + 1

// relayed is the argument of the last call of SetRelayedSubnets.
type relayed struct {
	tunnel  int
	subnets []netip.Prefix
}

// SetRelayedSubnets names the subnets that this node reaches by plain routes, and for which it is the relay. tunnel is
// the index of the WireGuard interface. Until the first call, the previous agent's list stays in effect.
//
// Call SetRelayedSubnets after Ensure. It is cheap when nothing changes. After an error, the audit retries.
func (n *Network) SetRelayedSubnets(ctx context.Context, tunnel int, subnets []netip.Prefix) error {
	before := n.forwarding.relayed.Swap(&relayed{tunnel, slices.Clone(subnets)})
	if before != nil && before.tunnel == tunnel && slices.Equal(before.subnets, subnets) {
		return nil
	}
	return n.forwarding.sync(ctx)
}

// syncRelay updates relayTable, and returns the routing rules that it needs. The caller must hold syncMu.
func (fw *forwarding) syncRelay(c *nlx.Conn, h *hostState) (rules []nlx.PolicyRule, err error) {
	inUse := slices.ContainsFunc(h.Rules, func(r nlx.PolicyRule) bool { return r.Protocol == protocol && r.Table == relayTable })
	if want := fw.relayed.Load(); want != nil && (inUse || len(want.subnets) > 0) {
		inUse, err = len(want.subnets) > 0, syncRelayTable(c, *want)
	}
	if !inUse || fw.cfg.Tunnel == "" {
		return nil, err
	}
	fromTunnel := nlx.PolicyRule{Protocol: protocol, In: fw.cfg.Tunnel, Lookup: true}
	clients, others := fromTunnel, fromTunnel
	clients.Priority, clients.Src, clients.Table = uplinks.TransitPriority, fw.cfg.Subnet, unix.RT_TABLE_MAIN
	others.Priority, others.Table = uplinks.TransitPriority+1, relayTable
	return append(uplinks.TransitExceptions(fw.ports.remotes()), clients, others), err
}

// syncRelayTable makes the routes of relayTable equal to want. It continues after an error.
func syncRelayTable(c *nlx.Conn, want relayed) error {
	have, err := c.RouteTable(relayTable)
	if err != nil {
		return err
	}
	missing := map[netip.Prefix]bool{}
	for _, subnet := range want.subnets {
		missing[subnet] = true
	}
	var errs []error
	for _, r := range have {
		if subnet := nlx.Prefix(r.Dst); missing[subnet] && r.LinkIndex == want.tunnel {
			delete(missing, subnet)
		} else if !missing[subnet] {
			errs = append(errs, ignoreErrno(c.RouteDel(&r), unix.ESRCH))
		}
	}
	for subnet := range missing {
		route := &netlink.Route{Dst: nlx.IPNet(subnet), LinkIndex: want.tunnel, Scope: netlink.SCOPE_LINK, Protocol: protocol, Table: relayTable}
		if err := c.RouteReplace(route); err != nil {
			errs = append(errs, fmt.Errorf("route relayed packets to %s: %w", subnet, err))
		}
	}
	return errors.Join(errs...)
}
