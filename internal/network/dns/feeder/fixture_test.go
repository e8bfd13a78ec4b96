package feeder

import (
	"net/netip"

	"stellar.io/stellar/ipam"
)

var prefix6 = netip.MustParsePrefix("fd12::/96")

const (
	nodeA ipam.NodeID = "0000000000000000000000000000000a"
	nodeB ipam.NodeID = "0000000000000000000000000000000b"
	nodeC ipam.NodeID = "0000000000000000000000000000000c"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
