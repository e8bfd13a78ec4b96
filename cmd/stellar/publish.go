package main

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
)

// checkMappings refuses a port that can never be published, and warns of one that publishes nothing yet. It
// leaves a malformed mapping to the engine or the agent.
func (a *app) checkMappings(ctx context.Context, mappings []string, warn func(format string, args ...any)) error {
	ports, _ := publish.Parse(strings.Join(slices.DeleteFunc(slices.Clone(mappings), func(m string) bool { return m == "" }), ","))
	for _, r := range publish.Ranges(ports) {
		twin := func(p publish.Port) bool {
			return p.ServesIPv4() && p.Protocol == r.Protocol && p.Container == r.Container
		}
		switch {
		case r.Host == netip.IPv6Loopback() && !slices.ContainsFunc(ports, twin): // with one, clients of localhost fall back to it
			return api.Errorf(api.CodeInvalid, "port %s cannot be published: Linux cannot forward from ::1", r).WithHint("use 127.0.0.1")
		case r.Host.Is4() && errors.Is(tryListen(netip.AddrPortFrom(r.Host, 0), syscall.IPPROTO_UDP), syscall.EADDRNOTAVAIL):
			return api.Errorf(api.CodeInvalid, "port %s cannot be published: this host does not have the address %s", r, r.Host).
				WithHint("use one that `ip address` lists, or omit it for all")
		}
	}
	for _, warning := range a.portWarnings(ctx, mappings) {
		warn("%s", warning)
	}
	return nil
}

// portWarnings names the mappings that publish nothing. It asks the agent only if there may be one.
func (a *app) portWarnings(ctx context.Context, mappings []string) []string {
	off, on := publish.Warnings(mappings, false), publish.Warnings(mappings, true)
	if len(off) == len(on) {
		return on
	}
	cl, err := a.dial()
	if err != nil {
		return on
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if status, err := cl.Status(ctx); err != nil || status.IPv6Prefix.IsValid() { // the caller reports a missing agent
		return on
	}
	return off
}

// hostListens reports whether a socket of the host has the port. Port 53 is left to the agent,
// which knows that its own server and systemd-resolved are no obstacle. So is a port for IPv6 alone,
// which has none while IPv6 is off.
func hostListens(p publish.Port) bool {
	if p.HostPort == publish.DNSPort || !p.ServesIPv4() {
		return false
	}
	return errors.Is(tryListen(netip.AddrPortFrom(cmp.Or(p.Host, netip.IPv4Unspecified()), p.HostPort), p.Protocol), syscall.EADDRINUSE)
}

// tryListen returns why no socket can be bound to an IPv4 address.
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
