package engine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// CheckMappings returns an error for a port mapping that can never work, and warns about mappings that currently have no
// effect. Syntax errors are left for the engine or the agent to report.
func (e *Env) CheckMappings(ctx context.Context, mappings []string, warn func(format string, args ...any)) error {
	ports, _ := publish.Parse(strings.Join(slices.DeleteFunc(slices.Clone(mappings), func(m string) bool { return m == "" }), ","))
	for _, r := range publish.Ranges(ports) {
		twin := func(p publish.Port) bool {
			return p.ServesIPv4() && p.Protocol == r.Protocol && p.Container == r.Container
		}
		switch {
		case r.Host == netip.IPv6Loopback() && !slices.ContainsFunc(ports, twin): // Clients of localhost can fall back to an IPv4 mapping.
			return api.Errorf(api.CodeInvalid, "port %s cannot be published: Linux cannot forward from ::1", r).WithHint("use 127.0.0.1")
		case r.Host.Is4() && errors.Is(tryListen(netip.AddrPortFrom(r.Host, 0), syscall.IPPROTO_UDP), syscall.EADDRNOTAVAIL):
			return api.Errorf(api.CodeInvalid, "port %s cannot be published: this host does not have the address %s", r, r.Host).
				WithHint("use one that `ip address` lists, or omit it for all")
		}
	}
	warnings := publish.Warnings(mappings, true)
	if off := publish.Warnings(mappings, false); len(off) != len(warnings) {
		if status, err := e.Status(ctx); err == nil && !status.IPv6Prefix.IsValid() {
			warnings = off
		}
	}
	for _, warning := range warnings {
		warn("%s", warning)
	}
	return nil
}

// HostListens reports whether a socket on the host already uses the port. It finds out by trying to listen there.
//
// That test could report a false conflict for two kinds of ports. HostListens returns false for them, and leaves the
// check to the agent:
//   - Port 53. Stellar's DNS server and systemd-resolved listen there, but do not count as conflicts.
//   - IPv6-only ports. They can conflict only if IPv6 is on in the cluster, which HostListens does not know.
func HostListens(p publish.Port) bool {
	if p.HostPort == publish.DNSPort || !p.ServesIPv4() {
		return false
	}
	return errors.Is(tryListen(netip.AddrPortFrom(cmp.Or(p.Host, netip.IPv4Unspecified()), p.HostPort), p.Protocol), syscall.EADDRINUSE)
}

// tryListen briefly binds a socket to an IPv4 address, and returns the error, if any.
func tryListen(address netip.AddrPort, protocol uint8) (err error) {
	var socket io.Closer
	if protocol == syscall.IPPROTO_UDP {
		socket, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(address))
	} else {
		socket, err = net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(address))
	}
	if err == nil {
		_ = socket.Close() // nothing was written
	}
	return err
}

// maxNodeSubnet is the prefix length of the largest subnet that a node can hold.
const maxNodeSubnet = 16

// MakeRoom ensures that this node can assign the given static addresses. It applies only to networks that an operator
// created.
//
// If an address is outside this node's subnet, the result depends on the number of nodes in the network:
//   - With one node, MakeRoom grows the subnet to the network's whole range. Any address then works, as in Docker.
//   - With several nodes, MakeRoom returns an error.
//
// The agent reports all other problems.
func (e *Env) MakeRoom(ctx context.Context, network string, addrs ...netip.Addr) error {
	if len(addrs) == 0 || network == ipam.DefaultNetwork || network == "true" {
		return nil
	}
	cl, err := e.Connect(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, WaitTimeout)
	defer cancel()
	status, statusErr := cl.Status(ctx)
	n, networkErr := cl.Network(ctx, network)
	if statusErr != nil || networkErr != nil {
		return nil
	}
	self := slices.IndexFunc(n.Members, func(m api.NetworkNode) bool { return m.Node == status.Node })
	if n.Project != "" || self < 0 {
		return nil
	}
	own, whole := n.Members[self].Subnet, netip.PrefixFrom(n.Subnet.Addr(), max(maxNodeSubnet, n.Subnet.Bits()))
	i := slices.IndexFunc(addrs, func(addr netip.Addr) bool { return isHostIn(whole, addr) && !isHostIn(own, addr) })
	switch {
	case i < 0:
		return nil
	case len(n.Members) > 1:
		return api.Errorf(api.CodeUnhealthy, "address %s is not among this node's in network %s: each node has a part of it, and this one has %s", addrs[i], network, own).
			WithHint("choose an address of that part; or remove the network, and declare it in a compose file with `name` and an `ipam` subnet")
	}
	if _, err := cl.SetNetwork(ctx, api.NetworkChange{Name: network, SubnetPrefix: whole.Bits()}); err != nil {
		return err
	}
	e.Warn("network %s: this node now has all of %s, for the address %s; before other nodes use the network, type `stellar network set %[1]s --subnet-prefix %[4]d`, or add a range with --add-subnet",
		network, whole, addrs[i], n.SubnetPrefix)
	return nil
}

// isHostIn reports whether addr is in the subnet, and neither its first nor its last address.
func isHostIn(subnet netip.Prefix, addr netip.Addr) bool {
	return subnet.Contains(addr.Prev()) && subnet.Contains(addr.Next())
}
