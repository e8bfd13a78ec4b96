package dockerstate

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strings"
)

// A Docker network is "managed" if the agent has made it part of a Stellar network. The subnet configured in Docker is
// the Stellar network's whole address range. The agent and the packet filter recognize a managed network by the name of
// its bridge.

// BridgePrefix is the name prefix of the Docker bridges that the agent manages. Firewall rules for Docker's bridges
// ("br-+") match this prefix too. Docker never generates such a name, because it puts only hexadecimal digits after
// "br-".
const BridgePrefix = "br-st"

// MaxSubnetBits limits the prefix length of a node's subnet: Docker support needs a /25 or a larger subnet. Stellar and
// Docker each assign half of the addresses.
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

// IsPortName reports whether Docker has named a bridge port. Docker uses "veth" and seven hexadecimal digits. CNI's
// plugins and LXD use eight digits, and LXC uses six characters.
func IsPortName(name string) bool {
	digits, isVeth := strings.CutPrefix(name, "veth")
	return isVeth && len(digits) == 7 && strings.Trim(digits, "0123456789abcdef") == ""
}
