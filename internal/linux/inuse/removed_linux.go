package inuse

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// WithoutStaleFlows calls remove, and then deletes the conntrack entries of the IPv4 addresses that the host lost during
// the call, and of those whose route it lost. If those entries remained, the function [Look] would mistake them for
// connections through the default route.
func WithoutStaleFlows(remove func() error) error {
	before, err := destinations()
	removeErr := remove()
	after, afterErr := destinations()
	if err = errors.Join(err, afterErr); err == nil {
		err = deleteFlows(before, after)
	}
	if err != nil {
		err = fmt.Errorf("delete the connections of removed addresses: %w", err)
	}
	return errors.Join(removeErr, err)
}

// prefixSet holds IPv4 prefixes without host bits.
type prefixSet map[netip.Prefix]bool

// longestMatch returns the most specific prefix that contains a, other than 0.0.0.0/0.
func (s prefixSet) longestMatch(a netip.Addr) (match netip.Prefix, found bool) {
	for bits := a.BitLen(); bits > 0; bits-- {
		if p := netip.PrefixFrom(a, bits).Masked(); s[p] {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

// destinations returns the host's own IPv4 addresses, and the destinations of its main routing table.
func destinations() (prefixSet, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	routes, err := conn.Routes()
	if err != nil {
		return nil, err
	}
	set := prefixSet{}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() {
			set[netip.PrefixFrom(p.Addr(), p.Addr().BitLen())] = true
		}
	}
	for _, r := range routes {
		set[r.Dst] = true
	}
	return set, nil
}

// deleteFlows deletes the conntrack entries of each address whose longest match in before is missing in after. An
// address with a more specific route, such as that of a Docker network inside the cluster's range, keeps its entries.
func deleteFlows(before, after prefixSet) error {
	if maps.Equal(before, after) {
		return nil
	}
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer conn.Close()
	isRemoved := func(a netip.Addr) bool {
		match, found := before.longestMatch(a)
		return found && !after[match]
	}
	_, err = conn.DeleteFlowsIf(func(f nlx.Flow) bool { return isRemoved(f.Src.Addr()) || isRemoved(f.ReplySrc.Addr()) })
	return err
}
