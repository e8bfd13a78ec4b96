package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// This file builds the netlink requests for attaching and repairing endpoints. Callers run them with nlx.Sequence. All
// requests are idempotent except addRoute, whose callers decide how to treat an existing route.

func setUp(c *nlx.Conn, index int) nlx.Request {
	return nlx.Request{Op: "set link up", Send: func() error { return c.LinkSetUp(nlx.ByIndex(index)) }}
}

func setAlias(c *nlx.Conn, index int, alias string) nlx.Request {
	return nlx.Request{Op: "set alias", Send: func() error { return c.LinkSetAlias(nlx.ByIndex(index), alias) }}
}

func setMTU(c *nlx.Conn, index, mtu int) nlx.Request {
	return nlx.Request{Op: "set MTU", Send: func() error { return c.LinkSetMTU(nlx.ByIndex(index), mtu) }}
}

func setMAC(c *nlx.Conn, index int, mac net.HardwareAddr) nlx.Request {
	return nlx.Request{Op: "set MAC address", Send: func() error { return c.LinkSetHardwareAddr(nlx.ByIndex(index), mac) }}
}

func setGroup(c *nlx.Conn, index int) nlx.Request {
	return nlx.Request{Op: "set link group", Send: func() error { return c.LinkSetGroup(nlx.ByIndex(index), linkGroup) }}
}

func setMaster(c *nlx.Conn, index, bridge int) nlx.Request {
	return nlx.Request{Op: "set master", Send: func() error { return c.LinkSetMasterByIndex(nlx.ByIndex(index), bridge) }}
}

func setBridgePort(c *nlx.Conn, index int, p nlx.BridgePort) nlx.Request {
	return nlx.Request{Op: "set bridge port flags", Send: func() error { return c.LinkSetBridgePort(index, p) }}
}

func setSysctls(c *nlx.Conn, index int, settings ...nlx.Setting) nlx.Request {
	return nlx.Request{Op: "set sysctls", Send: func() error { return c.LinkSetIPv4Conf(index, settings...) }}
}

// disableLinkLocal keeps a link from generating an IPv6 link-local address when it comes up. The request fails on a
// kernel without IPv6, so check for IPv6 support first.
func disableLinkLocal(c *nlx.Conn, index int) nlx.Request {
	return nlx.Request{Op: "disable IPv6 link-local address", Send: func() error {
		return c.LinkSetIP6AddrGenMode(nlx.ByIndex(index), nl.IN6_ADDR_GEN_MODE_NONE)
	}}
}

// addAddr adds an address with IFA_F flags.
func addAddr(c *nlx.Conn, index int, p netip.Prefix, flags int) nlx.Request {
	return nlx.Request{Op: "add address " + p.String(), Ignore: unix.EEXIST, Send: func() error {
		return c.AddrAdd(nlx.ByIndex(index), &netlink.Addr{IPNet: nlx.IPNet(p), Flags: flags})
	}}
}

// setNeighbour adds or replaces a permanent neighbour entry. If marked is true, the entry gets Stellar's protocol number.
func setNeighbour(c *nlx.Conn, index int, a netip.Addr, mac net.HardwareAddr, marked bool) nlx.Request {
	return nlx.Request{Op: "set neighbour " + a.String(), Send: func() error {
		if marked {
			return c.NeighSetMarked(index, a, mac, protocol)
		}
		return c.NeighSet(&netlink.Neigh{LinkIndex: index, State: unix.NUD_PERMANENT, IP: a.AsSlice(), HardwareAddr: mac})
	}}
}

// setFDB pins a MAC address to a bridge port. The entry does not move even if another port sends frames from that
// address.
func setFDB(c *nlx.Conn, port int, mac net.HardwareAddr) nlx.Request {
	return nlx.Request{Op: "set FDB entry", Send: func() error {
		return c.NeighSet(&netlink.Neigh{
			LinkIndex: port, Family: unix.AF_BRIDGE, State: unix.NUD_NOARP, Flags: netlink.NTF_MASTER | netlink.NTF_STICKY, HardwareAddr: mac,
		})
	}}
}

// addRoute adds a route. It fails with unix.EEXIST if a route has the same destination and metric, unless the caller
// passes that error as ignore.
func addRoute(c *nlx.Conn, r *netlink.Route, ignore error) nlx.Request {
	return nlx.Request{Op: "add route " + r.Dst.String(), Ignore: ignore, Send: func() error { return c.RouteAdd(r) }}
}

func replaceRoute(c *nlx.Conn, r *netlink.Route) nlx.Request {
	return nlx.Request{Op: "set route " + r.Dst.String(), Send: func() error { return c.RouteReplace(r) }}
}

func deleteRoute(c *nlx.Conn, r *netlink.Route) nlx.Request {
	return nlx.Request{Op: "delete route " + r.Dst.String(), Ignore: unix.ESRCH, Send: func() error { return c.RouteDel(r) }}
}

// deleteLink deletes a link; an absent one is no error.
func deleteLink(c *nlx.Conn, index int) error {
	return ignoreErrno(c.LinkDel(nlx.ByIndex(index)), unix.ENODEV)
}

// ignoreErrno returns nil if err is one of the errnos, otherwise err.
func ignoreErrno(err error, errnos ...unix.Errno) error {
	if slices.ContainsFunc(errnos, func(e unix.Errno) bool { return errors.Is(err, e) }) {
		return nil
	}
	return err
}
