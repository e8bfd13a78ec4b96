package ping

import (
	"fmt"
	"net/netip"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// OverheadTo returns the combined size in bytes of the IP and ICMP headers of a request to target.
func OverheadTo(target netip.Addr) int {
	if target.Is6() {
		return ipv6.HeaderLen + icmpHeaderLen
	}
	return Overhead
}

// marshalEcho6 is marshalEcho for ICMPv6. The kernel adds the checksum.
func marshalEcho6(id, seq uint16, c cookie, size int) ([]byte, error) {
	m := icmp.Message{Type: ipv6.ICMPTypeEchoRequest, Body: c.echo(id, seq, size)}
	return m.Marshal(nil)
}

// parse6 is like parse, but for ICMPv6. A raw IPv6 socket strips the IP header and verifies the checksum, so the result
// has no TTL.
func parse6(b []byte, from, target netip.Addr, id uint16, c cookie) (answer, bool) {
	m, err := icmp.ParseMessage(unix.IPPROTO_ICMPV6, b)
	if err != nil {
		return answer{}, false
	}
	a := answer{from: from, bytes: len(b)}
	var quoted []byte
	switch body := m.Body.(type) {
	case *icmp.Echo:
		a.seq = uint16(body.Seq)
		isReplyFromTarget := m.Type == ipv6.ICMPTypeEchoReply && from == target
		return a, isReplyFromTarget && body.ID == int(id) && c.matchesPayload(body.Data)
	case *icmp.DstUnreach:
		quoted, a.problem = body.Data, unreachable6[m.Code]
		if a.problem == "" {
			a.problem = fmt.Sprintf("destination unreachable, code %d", m.Code)
		}
	case *icmp.PacketTooBig:
		quoted, a.mtu, a.problem = body.Data, body.MTU, fmt.Sprintf("%s, MTU %d", unreachable[codeTooBig], body.MTU)
	case *icmp.TimeExceeded:
		quoted, a.problem = body.Data, "hop limit exceeded: a routing loop, or too many hops"
	case *icmp.ParamProb:
		quoted, a.problem = body.Data, "parameter problem"
	default:
		return answer{}, false
	}
	request, ok := quotedEcho6(quoted, target)
	if !ok || request.ID != int(id) {
		return answer{}, false
	}
	a.seq = uint16(request.Seq)
	return a, true
}

// quotedEcho6 returns the echo request to target that an ICMPv6 error quotes.
func quotedEcho6(packet []byte, target netip.Addr) (*icmp.Echo, bool) {
	const fragmentHeaderLen = 8
	h, err := ipv6.ParseHeader(packet)
	if err != nil || !h.Dst.Equal(target.AsSlice()) {
		return nil, false
	}
	next, payload := h.NextHeader, packet[ipv6.HeaderLen:]
	isFragment := next == unix.IPPROTO_FRAGMENT && len(payload) >= fragmentHeaderLen
	isFirstFragment := isFragment && payload[2] == 0 && payload[3]>>3 == 0 // offset 0
	if isFirstFragment {
		next, payload = int(payload[0]), payload[fragmentHeaderLen:]
	}
	m, err := icmp.ParseMessage(next, payload)
	if err != nil || m.Type != ipv6.ICMPTypeEchoRequest {
		return nil, false
	}
	echo, ok := m.Body.(*icmp.Echo)
	return echo, ok
}

// unreachable6 describes the codes of ICMPv6's Destination Unreachable.
var unreachable6 = map[int]string{
	0: "no route to the target", 1: "administratively prohibited: a firewall rejects it", 2: "beyond the scope of the source address",
	3: "address unreachable", 4: "port unreachable", 5: "source address rejected by policy", 6: "rejected by a route",
}
