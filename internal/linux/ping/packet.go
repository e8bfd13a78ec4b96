// Package ping sends ICMP echo requests over IPv4 or IPv6, and reports the reply, error or timeout for each. A socket
// stays in the network namespace in which it was opened. Diagnosis uses it through package probe.
package ping

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	icmpHeaderLen = 8
	// Overhead is the combined size in bytes of the IPv4 and ICMP headers.
	Overhead = ipv4.HeaderLen + icmpHeaderLen

	// codeTooBig is the Destination Unreachable code "fragmentation needed and DF set".
	codeTooBig = 4
)

// cookie is a random prefix of a request's payload. It distinguishes sockets that happen to use the same echo
// identifier.
type cookie [8]byte

// marshalEcho returns an echo request with size bytes of payload.
func marshalEcho(id, seq uint16, c cookie, size int) ([]byte, error) {
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: c.echo(id, seq, size)}
	return m.Marshal(nil)
}

func (c cookie) echo(id, seq uint16, size int) *icmp.Echo {
	data := make([]byte, size)
	for i := copy(data, c[:]); i < size; i++ {
		data[i] = byte(icmpHeaderLen + i)
	}
	return &icmp.Echo{ID: int(id), Seq: int(seq), Data: data}
}

// matchesPayload reports whether an echo reply's payload begins with the cookie. A payload that is shorter than the
// cookie always matches, because very small requests have no room for the whole cookie.
func (c cookie) matchesPayload(payload []byte) bool {
	return len(payload) < len(c) || bytes.HasPrefix(payload, c[:])
}

// Checksum returns the Internet checksum of b (RFC 1071). x/net neither verifies ICMP
// checksums nor computes IPv4 header checksums.
func Checksum(b []byte) uint16 {
	var sum uint32
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	if len(b) == 1 {
		sum += uint32(b[0]) << 8
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// answer is an echo reply or an ICMP error for one of the socket's requests.
type answer struct {
	from    netip.Addr
	seq     uint16
	ttl     int
	bytes   int    // the size of the ICMP message, including its header
	problem string // empty for an echo reply
	mtu     int    // next-hop MTU of a "fragmentation needed" error; 0 if absent
}

// parse decodes an IPv4 packet from a raw socket. It reports false unless the packet
// answers a request to target with the given identifier.
func parse(b []byte, target netip.Addr, id uint16, c cookie) (answer, bool) {
	p, ok := parsePacket(b)
	if !ok {
		return answer{}, false
	}
	a := answer{from: p.src, ttl: p.ttl, bytes: len(p.raw)}
	var quoted []byte // the request's IP header and at least 8 bytes of ICMP
	switch body := p.message.Body.(type) {
	case *icmp.Echo:
		a.seq = uint16(body.Seq)
		isReply := p.message.Type == ipv4.ICMPTypeEchoReply && body.ID == int(id) && p.src == target
		return a, isReply && Checksum(p.raw) == 0 && c.matchesPayload(body.Data)
	case *icmp.DstUnreach:
		quoted, a.problem = body.Data, unreachable[p.message.Code]
		if a.problem == "" {
			a.problem = fmt.Sprintf("destination unreachable, code %d", p.message.Code)
		}
		if p.message.Code == codeTooBig {
			// icmp.DstUnreach omits the next-hop MTU (RFC 1191).
			if a.mtu = int(binary.BigEndian.Uint16(p.raw[6:])); a.mtu > 0 {
				a.problem += fmt.Sprintf(", MTU %d", a.mtu)
			}
		}
	case *icmp.TimeExceeded:
		quoted, a.problem = body.Data, TTLExceeded
	case *icmp.ParamProb:
		quoted, a.problem = body.Data, "parameter problem"
	default:
		return answer{}, false
	}
	request, ok := parsePacket(quoted)
	if !ok || request.dst != target || request.message.Type != ipv4.ICMPTypeEcho {
		return answer{}, false
	}
	echo, ok := request.message.Body.(*icmp.Echo)
	if !ok || echo.ID != int(id) {
		return answer{}, false
	}
	a.seq = uint16(echo.Seq)
	return a, true
}

// icmpPacket is an IPv4 packet that carries an ICMP message.
type icmpPacket struct {
	src, dst netip.Addr
	ttl      int
	message  *icmp.Message
	raw      []byte // message as received
}

func parsePacket(b []byte) (icmpPacket, bool) {
	h, err := icmp.ParseIPv4Header(b)
	if err != nil || h.Version != ipv4.Version || h.Len < ipv4.HeaderLen || h.Protocol != unix.IPPROTO_ICMP {
		return icmpPacket{}, false
	}
	m, err := icmp.ParseMessage(h.Protocol, b[h.Len:])
	if err != nil {
		return icmpPacket{}, false
	}
	src, _ := netip.AddrFromSlice(h.Src.To4())
	dst, _ := netip.AddrFromSlice(h.Dst.To4())
	return icmpPacket{src: src, dst: dst, ttl: h.TTL, message: m, raw: b[h.Len:]}, true
}

// unreachable describes the codes of Destination Unreachable.
var unreachable = map[int]string{
	0: "network unreachable", 1: "host unreachable", 2: "protocol unreachable", 3: "port unreachable",
	codeTooBig: "packet too big for a link on the path", 5: "source route failed",
	9: "network administratively prohibited", 10: "host administratively prohibited", 13: "administratively prohibited: a firewall rejects it",
}
