package dockerstate

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
)

// A network of Docker can be this node's part of a Stellar network. Docker's subnet is then the prefix
// of the Stellar network, and its bridge has a name by which the agent and the packet filter know it.

// BridgePrefix begins the names of those bridges. Firewall rules for Docker's "br-+" match them, and
// Docker's own names cannot collide with them, because those continue with hexadecimal digits.
const BridgePrefix = "br-st"

// MaxSubnetBits is the length of the smallest subnet of a node that is large enough to be halved.
const MaxSubnetBits = 25

// bridgeDigits fill the 15 bytes of an interface name.
const bridgeDigits = 10

// BridgeName returns the name of the bridge for Docker's network with this name.
func BridgeName(network string) string {
	return fmt.Sprintf("%s%x", BridgePrefix, sha256.Sum256([]byte(network)))[:len(BridgePrefix)+bridgeDigits]
}

// IsBridgeName reports whether BridgeName can return name.
func IsBridgeName(name string) bool {
	digits, ok := strings.CutPrefix(name, BridgePrefix)
	return ok && len(digits) == bridgeDigits && strings.Trim(digits, "0123456789abcdef") == ""
}

// Halves splits a node's subnet. Stellar's leases come from the lower half, and Docker picks its containers'
// addresses from the upper one. The first address of the upper half is the bridge's.
func Halves(subnet netip.Prefix) (leases, docker netip.Prefix) {
	bits, upper := subnet.Bits(), subnet.Addr().As4()
	upper[bits/8] |= 0x80 >> (bits % 8)
	return netip.PrefixFrom(subnet.Addr(), bits+1), netip.PrefixFrom(netip.AddrFrom4(upper), bits+1)
}
