package inuse

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// WithoutStaleFlows calls remove, and then deletes the conntrack entries of any IPv4 addresses that the host lost
// during the call. If those entries remained, the function [Look] would mistake them for forwarded connections.
func WithoutStaleFlows(remove func() error) error {
	before, err := hostAddresses()
	removeErr := remove()
	after, afterErr := hostAddresses()
	if err = errors.Join(err, afterErr); err == nil {
		err = deleteFlows(slices.DeleteFunc(before, func(a netip.Addr) bool { return slices.Contains(after, a) }))
	}
	if err != nil {
		err = fmt.Errorf("delete the connections of removed addresses: %w", err)
	}
	return errors.Join(removeErr, err)
}

func hostAddresses() (out []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() {
			out = append(out, p.Addr())
		}
	}
	return out, err
}

func deleteFlows(addrs []netip.Addr) error {
	if len(addrs) == 0 {
		return nil
	}
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.DeleteFlows(addrs)
	return err
}
