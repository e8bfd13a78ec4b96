// Package fastpath forwards TCP and UDP between containers of one network with tc BPF programs (program.c), bypassing
// the host's bridge, IP stack and netfilter. The agent loads the programs. Start reading at datapath_linux.go.
//
// The programs handle a packet only if its source and destination are both in their maps. The host delivers or refuses
// all other packets as usual. The caller must add only entries whose traffic its firewall rules accept. On Docker's
// bridges the programs also translate addresses; flow.h explains how such a connection is handed back to the host.
//
// The tc filters keep the programs and maps alive after the process exits, so nothing is pinned. Load reuses the maps
// of existing filters.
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
	IPv6 ula.Prefix // the prefix of the endpoint's IPv6 address, if any
	// Network is an IPv4 address that identifies the network.
	Network netip.Addr
	Index   int // the interface index of the veth's host end
	// RouteIndex is the index of the interface through which the host routes to the endpoint. That interface is the
	// bridge, if there is one. Otherwise RouteIndex equals Index.
	RouteIndex      int
	MTU             int
	MAC, GatewayMAC net.HardwareAddr
	// Published lists the container's ports that are DNAT targets. Their packets do not take the fast path.
	Published []uint16
}

// DockerPort describes the veth that connects a local container to a Docker bridge.
type DockerPort struct {
	Addr, Lease     netip.Addr // the addresses assigned by Docker and by Stellar
	Network         netip.Addr // as in Endpoint
	Index, Bridge   int        // the interface indexes of the veth's host end and of the bridge
	MTU             int
	MAC, GatewayMAC net.HardwareAddr
}

// Subnet is another node's subnet that is reached by a direct route, without a tunnel.
type Subnet struct {
	Prefix  netip.Prefix
	Via     netip.Addr // the route's next hop
	Network netip.Addr // as in Endpoint
	Index   int        // the uplink's interface index
	MTU     int
}

// word converts an IPv4 address to a uint32 in network byte order, as the BPF programs read it.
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

// portRanges returns port ranges that cover all the given ports. If that would take more ranges than the limit allows,
// it merges the ranges that are closest together. For example, 80, 82 and 443 with a limit of 2 become 80-82 and 443.
//
// The BPF programs then treat port 81 as published too. That is safe, because it only makes the port's packets take the
// host's normal path.
func portRanges(ports []uint16, limit int) (ranges [][2]uint16) {
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	var starts []int // the index in ports at which each range after the first starts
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
