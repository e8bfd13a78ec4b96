package rules

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Protocols is the set key type for IP protocol numbers, such as unix.IPPROTO_TCP.
var Protocols = nftables.TypeInetProto

// ToHost matches packets to a unicast address of this host.
func ToHost() Expr { return destinationIsLocal(expr.CmpOpEq) }

// NotToHost matches packets to an address that this host does not have.
func NotToHost() Expr { return destinationIsLocal(expr.CmpOpNeq) }

func destinationIsLocal(op expr.CmpOp) Expr {
	local := binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)
	return fixed(
		&expr.Fib{Register: unix.NFT_REG_1, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: op, Register: unix.NFT_REG_1, Data: local})
}

// FromHost matches packets from an address of this host.
func FromHost() Expr {
	local := binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)
	return fixed(
		&expr.Fib{Register: unix.NFT_REG_1, ResultADDRTYPE: true, FlagSADDR: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: local})
}

// NoRoute matches packets for which the host has no forwarding route, including packets to the host's own addresses. Use
// it in the prerouting hook.
func NoRoute() Expr {
	return fixed(
		&expr.Fib{Register: unix.NFT_REG_1, ResultOIF: true, FlagDADDR: true, FlagMARK: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: make([]byte, 4)})
}

// NoReversePath matches packets that fail a strict reverse path check. Use it in the prerouting hook.
func NoReversePath() Expr {
	return fixed(
		&expr.Fib{Register: unix.NFT_REG_1, ResultOIF: true, FlagSADDR: true, FlagIIF: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: make([]byte, 4)})
}

// SendTo looks up key in the map m, and translates the destination to the resulting address and port. If the key is
// missing, evaluation continues with the next rule.
func SendTo(m string, key ...Value) Expr {
	return append(lookup(expr.Lookup{SetName: m, IsDestRegSet: true, DestRegister: unix.NFT_REG_1}, key), func(b *builder) {
		b.emit(&expr.NAT{
			Type: expr.NATTypeDestNAT, Family: uint32(pick(b, IPv4, IPv6)), Specified: true,
			RegAddrMin: unix.NFT_REG_1, RegProtoMin: registerAt(pick[uint32](b, 1, 4)),
		})
	})
}

// SendToAddr translates the destination address. The packet then skips the hook's later NAT chains, even if the address
// has not changed.
func SendToAddr(a netip.Addr) Expr { return translate(expr.NATTypeDestNAT, a) }

// SendToAddrPort translates the IPv4 destination address and the port. The rule must match TCP or UDP first.
func SendToAddrPort(to netip.AddrPort) Expr {
	return append(Only(IPv4), fixed(
		constant(to.Addr().AsSlice()...),
		&expr.Immediate{Register: unix.NFT_REG_2, Data: be16(to.Port())},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(IPv4), Specified: true, RegAddrMin: unix.NFT_REG_1, RegProtoMin: unix.NFT_REG_2})...)
}

// SendAs translates the source.
func SendAs(a netip.Addr) Expr { return translate(expr.NATTypeSourceNAT, a) }

// SendAsMapped looks up key in the map m, and translates the source to the resulting address. If the key is missing,
// evaluation continues with the next rule.
func SendAsMapped(m string, key ...Value) Expr { return translateMapped(expr.NATTypeSourceNAT, m, key) }

// SendToMapped looks up key in the map m, and translates the destination to the resulting address. If the key is
// missing, evaluation continues with the next rule.
func SendToMapped(m string, key ...Value) Expr { return translateMapped(expr.NATTypeDestNAT, m, key) }

// KeepSource translates the source to itself, so that later NAT chains of the hook do not see the packet.
func KeepSource() Expr {
	return Expr{func(b *builder) { Source.load(b, unix.NFT_REG_1) }, translateLoaded(expr.NATTypeSourceNAT)}
}

func translateMapped(typ expr.NATType, m string, key []Value) Expr {
	return append(lookup(expr.Lookup{SetName: m, IsDestRegSet: true, DestRegister: unix.NFT_REG_1}, key), translateLoaded(typ))
}

// translateLoaded translates to the address in the first register.
func translateLoaded(typ expr.NATType) term {
	return func(b *builder) {
		b.emit(&expr.NAT{Type: typ, Family: uint32(pick(b, IPv4, IPv6)), RegAddrMin: unix.NFT_REG_1})
	}
}

// SetSourcePort rewrites the source port of a TCP or UDP packet. Unlike NAT, it is stateless.
func SetSourcePort(protocol byte, port uint16) Expr { return setPort(protocol, 0, port) }

// SetDestPort is SetSourcePort for the destination port.
func SetDestPort(protocol byte, port uint16) Expr { return setPort(protocol, 2, port) }

// DestPortRules returns the rules that rewrite the destination port of the packets that match. match must select the
// protocol and the old port.
//
// UDP needs a second rule for datagrams without a checksum (RFC 768), in which SetDestPort alone would turn the zero
// into a wrong checksum. The kernel has a mode that keeps the zero, but google/nftables cannot select it.
func DestPortRules(comment string, match Expr, protocol byte, port uint16) []Rule {
	rewrite := NewRule(comment, match, SetDestPort(protocol, port))
	if protocol != unix.IPPROTO_UDP {
		return []Rule{rewrite}
	}
	hasNoChecksum, clearChecksum := TransportHeader(udpChecksum, 2).Is(be16(0)...), setPort(protocol, udpChecksum, 0)
	return []Rule{NewRule(comment+" (no checksum)", match, hasNoChecksum, SetDestPort(protocol, port), clearChecksum), rewrite}
}

// These are the offsets of the checksums in their headers.
const tcpChecksum, udpChecksum = 16, 6

func setPort(protocol byte, offset uint32, port uint16) Expr {
	checksumOffset := map[byte]uint32{unix.IPPROTO_TCP: tcpChecksum, unix.IPPROTO_UDP: udpChecksum}[protocol]
	return fixed(constant(be16(port)...), &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: 2,
		CsumType: expr.CsumTypeInet, CsumOffset: checksumOffset,
	})
}

// SetSource rewrites the source address of an IPv4 packet. Unlike NAT, it is stateless.
func SetSource(a netip.Addr) Expr { return setAddress(sourceOffset, a) }

// SetDestination is SetSource for the destination address.
func SetDestination(a netip.Addr) Expr { return setAddress(destinationOffset, a) }

func setAddress(offset uint32, a netip.Addr) Expr {
	return append(Only(IPv4), fixed(constant(a.AsSlice()...), &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: net.IPv4len,
		CsumType: expr.CsumTypeInet, CsumOffset: ipv4Checksum, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	})...)
}

func translate(typ expr.NATType, a netip.Addr) Expr {
	return Expr{func(b *builder) { b.emit(constant(b.addr(a).AsSlice()...)) }, translateLoaded(typ)}
}

// TakeIn makes a bridge deliver a frame to the host instead of forwarding it. mac is the bridge's MAC address.
func TakeIn(mac []byte) Expr {
	return fixed(constant(mac...),
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseLLHeader, Offset: 0, Len: uint32(len(mac))},
		constant(unix.PACKET_HOST),
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: unix.NFT_REG_1})
}

// NotForHost matches frames whose Ethernet destination is not the host.
func NotForHost() Expr { return meta(expr.MetaKeyPKTTYPE, 1).Not(unix.PACKET_HOST) }
