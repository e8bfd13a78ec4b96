// Package candidates keeps the addresses at which nodes may be reached.
//
// A candidate is HOST:PORT, where HOST is an IP address or a DNS name. It is a hint: whoever
// answers there must show the node's certificate, so a wrong candidate costs only time.
// Candidates are never next hops and open no firewall.
//
//   - Book has the candidates of the other nodes, and Race dials them.
//   - Status is this node's own public address and NAT status, and Prober decides when and
//     how it changes.
package candidates

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxHost = 253 // DNS
	// maxResolved is how many addresses of one name are used.
	maxResolved = 4
)

var (
	// The last label has a letter, so that a mistyped IPv4 address is no name.
	dnsName = regexp.MustCompile(`^(\w[\w-]{0,62}\.)*[\w-]*[A-Za-z][\w-]*\.?$`)
	// sharedSpace is that of carrier-grade NATs (RFC 6598).
	sharedSpace = netip.MustParsePrefix("100.64.0.0/10")
)

// Parse returns HOST:PORT for HOST or HOST:PORT. With defaultPort 0 the port is required.
func Parse(text string, defaultPort uint16) (string, error) {
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		host, portText = text, strconv.Itoa(int(defaultPort))
		if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
			host = text[1 : len(text)-1]
		}
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case err != nil && (len(host) > maxHost || !dnsName.MatchString(host)):
		return "", fmt.Errorf("%q is not an IP address or a DNS name, with or without a port", text)
	case ip.IsUnspecified() || ip.IsMulticast():
		return "", fmt.Errorf("%s is no address that other nodes can reach", text)
	case ip.IsValid():
		host = ip.Unmap().String()
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return "", fmt.Errorf("%s has no port between 1 and 65535", text)
	}
	return net.JoinHostPort(host, strconv.FormatUint(port, 10)), nil
}

// IsName reports whether the host of a candidate is a DNS name.
func IsName(candidate string) bool {
	_, err := netip.ParseAddrPort(candidate)
	return err != nil && candidate != ""
}

// Public reports whether addr may be reachable from the internet.
func Public(addr netip.Addr) bool {
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !sharedSpace.Contains(addr)
}

// Resolve returns some addresses of a candidate, IPv4 first.
func Resolve(ctx context.Context, candidate string) ([]netip.AddrPort, error) {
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
	return out[:min(len(out), maxResolved)], nil
}
