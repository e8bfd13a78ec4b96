// Package hostport parses a node's address, which is an IP address or a DNS name with a port, and the settings that name
// an address of this host. The agent and the CLI use it. Start reading at hostport.go.
package hostport

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

const maxHost = 253 // the maximum length of a DNS name

// dnsName requires a letter in the last label, so that a mistyped IPv4 address is not accepted as a name.
var dnsName = regexp.MustCompile(`^(\w[\w-]{0,62}\.)*[\w-]*[A-Za-z][\w-]*\.?$`)

// Parse validates HOST or HOST:PORT, and returns it as HOST:PORT. If defaultPort is 0, text must include a port.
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
		return "", fmt.Errorf("%s is not an address that other nodes can reach", text)
	case ip.IsValid():
		host = ip.Unmap().String()
	}
	port, err := parsePort(text, portText)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port))), nil
}

// parsePort reads the port of the address in text.
func parsePort(text, portText string) (uint16, error) {
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%s: the port must be between 1 and 65535", text)
	}
	return uint16(port), nil
}
