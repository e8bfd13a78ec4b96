package dockerstate

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
)

// A managed Docker network is a Docker network that the agent has set up as this machine's segment of a Stellar
// network. Its subnet in Docker is the prefix of the whole Stellar network. The agent and the packet filter recognize
// the bridge of a managed network by its interface name.

// BridgePrefix starts the bridge name of each Docker network that the agent manages. It begins with "br-", so firewall
// rules that select Docker's bridges with the wildcard "br-+" match these bridges too. The names cannot collide,
// because Docker puts only hexadecimal digits after "br-".
const BridgePrefix = "br-st"

// MaxSubnetBits is the prefix length of the smallest node subnet that can be used with Docker. The subnet must be large
// enough to split: Stellar assigns addresses from one half, and Docker from the other half.
const MaxSubnetBits = 25

// bridgeDigits is the number of hash digits after BridgePrefix. The resulting bridge name is 15 bytes long, the maximum
// for an interface name.
const bridgeDigits = 10

// BridgeName returns the bridge name that the agent uses for the named Docker network.
func BridgeName(network string) string {
	return fmt.Sprintf("%s%x", BridgePrefix, sha256.Sum256([]byte(network)))[:len(BridgePrefix)+bridgeDigits]
}

// IsBridgeName reports whether name has the format that BridgeName produces.
func IsBridgeName(name string) bool {
	digits, ok := strings.CutPrefix(name, BridgePrefix)
	return ok && len(digits) == bridgeDigits && strings.Trim(digits, "0123456789abcdef") == ""
}

// Halves splits a node's subnet in two. Stellar assigns addresses from the lower half, and Docker assigns addresses
// from the upper half. The Docker network's bridge takes the first address of the upper half.
func Halves(subnet netip.Prefix) (leases, docker netip.Prefix) {
	bits, upper := subnet.Bits(), subnet.Addr().As4()
	upper[bits/8] |= 0x80 >> (bits % 8)
	return netip.PrefixFrom(subnet.Addr(), bits+1), netip.PrefixFrom(netip.AddrFrom4(upper), bits+1)
}
