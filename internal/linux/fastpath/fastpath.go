// Package fastpath forwards TCP and UDP between containers of one network in tc BPF programs
// (program.c), past the host's bridge, IP stack and netfilter.
//
// The programs only shorten the way of a packet between two entries of their maps, and leave all
// others to the host. So whatever is missing or removed here is still delivered, or refused, as
// without them. The caller enters only what its rules accept. On Docker's bridges the programs also
// translate addresses, and flow.h says how such a connection returns to the host.
//
// The tc filters hold the programs, and those the maps, so both outlive the process without a pin.
// Load adopts the maps of the filters that it finds.
package fastpath

import (
	"cmp"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/ula"
)

// Endpoint is a container's interface on this node.
type Endpoint struct {
	Addr netip.Addr // IPv4
	IPv6 ula.Prefix // in which it has an address; zero: none
	// Network is an IPv4 address that identifies the network.
	Network netip.Addr
	Index   int // of the host's end
	// RouteIndex is the interface by which the host routes its packets: the bridge, or Index.
	RouteIndex      int
	MTU             int
	MAC, GatewayMAC net.HardwareAddr
	// Published are the container's ports to which connections are translated. Their packets are left out.
	Published []uint16
}

// DockerPort is a container's link to a bridge of Docker on this node.
type DockerPort struct {
	Addr, Lease     netip.Addr // Addr is Docker's
	Network         netip.Addr // as in Endpoint
	Index, Bridge   int        // of the host's end, and of its bridge
	MTU             int
	MAC, GatewayMAC net.HardwareAddr
}

// Subnet is another node's part of a network, to which a plain route leads.
type Subnet struct {
	Prefix  netip.Prefix
	Via     netip.Addr // the route's next hop
	Network netip.Addr // as in Endpoint
	Index   int        // of the uplink
	MTU     int
}

// word is an IPv4 address as the programs read it from a packet.
func word(a netip.Addr) uint32 { return binary.NativeEndian.Uint32(a.AsSlice()) }

func addrOf(w uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, w)))
}

func (e Endpoint) entry() programEndpoint {
	out := programEndpoint{Ifindex: uint32(e.Index), RouteIfindex: uint32(e.RouteIndex), Network: word(e.Network), Mtu: uint32(e.MTU)}
	copy(out.Mac[:], e.MAC)
	copy(out.GatewayMac[:], e.GatewayMAC)
	if e.IPv6.IsValid() {
		_, _ = binary.Decode(e.IPv6.Prefix().Addr().AsSlice(), binary.NativeEndian, &out.Ipv6Prefix) // the size fits
	}
	for i, r := range portRanges(e.Published, len(out.Published)) {
		out.Published[i].First, out.Published[i].Last = r[0], r[1]
		out.PublishedCount++
	}
	return out
}

func (p DockerPort) entry() programDockerPort {
	out := programDockerPort{
		Ifindex: uint32(p.Index), Bridge: uint32(p.Bridge), Addr: word(p.Addr), Lease: word(p.Lease), Network: word(p.Network), Mtu: uint32(p.MTU),
	}
	copy(out.Mac[:], p.MAC)
	copy(out.GatewayMac[:], p.GatewayMAC)
	return out
}

// portRanges covers ports with at most limit ranges, and with as few other ports as possible. Those
// others only lose the fast path.
func portRanges(ports []uint16, limit int) (ranges [][2]uint16) {
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	var starts []int // of the ranges after the first
	for i := 1; i < len(ports); i++ {
		if ports[i] > ports[i-1]+1 {
			starts = append(starts, i)
		}
	}
	slices.SortStableFunc(starts, func(a, b int) int { return cmp.Compare(ports[b]-ports[b-1], ports[a]-ports[a-1]) })
	starts = starts[:min(len(starts), limit-1)]
	for i, port := range ports {
		if i == 0 || slices.Contains(starts, i) {
			ranges = append(ranges, [2]uint16{port, port})
		}
		ranges[len(ranges)-1][1] = port
	}
	return ranges
}

func (s Subnet) entry() (programSubnetKey, programSubnet) {
	return programSubnetKey{Bits: uint32(s.Prefix.Bits()), Addr: word(s.Prefix.Masked().Addr())},
		programSubnet{Ifindex: uint32(s.Index), Network: word(s.Network), Mtu: uint32(s.MTU), Via: word(s.Via)}
}
