// Package candidates tracks the addresses at which nodes may be reached. It runs in the agent.
//
// A candidate is HOST:PORT, where HOST is an IP address or a DNS name. The host that answers there must present the
// node's certificate, so a wrong candidate only costs time. Candidates are never used as next hops or in firewall
// rules.
//
// Book stores the candidates of the other nodes, and Race dials them. Status holds this node's own public address and
// NAT status, and Prober keeps it current. Start reading at book.go.
package candidates

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
)

// maxResolved is the maximum number of addresses that Resolve returns for a DNS name.
const maxResolved = 4

// sharedSpace is the address range of carrier-grade NATs (RFC 6598).
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// IsName reports whether the host of a candidate is a DNS name.
func IsName(candidate string) bool {
	_, err := netip.ParseAddrPort(candidate)
	return err != nil && candidate != ""
}

// Public reports whether addr may be reachable from the internet.
func Public(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !sharedSpace.Contains(addr)
}

// Resolve returns up to maxResolved addresses for a candidate, IPv4 first.
func Resolve(ctx context.Context, candidate string) ([]netip.AddrPort, error) {
	all, err := ResolveAll(ctx, candidate)
	return all[:min(len(all), maxResolved)], err
}

// ResolveAll is Resolve without a limit.
func ResolveAll(ctx context.Context, candidate string) ([]netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(candidate)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port of %s: %w", candidate, err)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	var out []netip.AddrPort
	for _, ip := range ips {
		out = append(out, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	slices.SortFunc(out, netip.AddrPort.Compare)
	return out, nil
}
