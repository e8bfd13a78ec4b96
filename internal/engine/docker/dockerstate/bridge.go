package dockerstate

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
)

// The agent can manage a Docker network as the local segment of a Stellar network. The Docker network then uses the
// Stellar network's prefix as its subnet. The agent and the packet filter recognize its bridge by the bridge's name.

// BridgePrefix is the name prefix of the bridges of managed Docker networks. Firewall rules for Docker's "br-+" also
// match these bridges. The names cannot collide with Docker's own bridge names, in which hexadecimal digits follow
// "br-".
const BridgePrefix = "br-st"

// MaxSubnetBits is the longest prefix length at which a node's subnet can still be split between Stellar and Docker.
const MaxSubnetBits = 25

// bridgeDigits is the number of hash digits after BridgePrefix. Together they reach the 15-byte limit of an interface
// name.
const bridgeDigits = 10

// BridgeName returns the name of the bridge for Docker's network with this name.
func BridgeName(network string) string {
	return fmt.Sprintf("%s%x", BridgePrefix, sha256.Sum256([]byte(network)))[:len(BridgePrefix)+bridgeDigits]
}

// IsBridgeName reports whether name has the format that BridgeName produces.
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
