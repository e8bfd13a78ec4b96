package rules

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Expr is a part of a rule: conditions that must all hold, or what is done then.
type Expr []expr.Any

// Verdicts and actions.
func Accept() Expr           { return Expr{&expr.Verdict{Kind: expr.VerdictAccept}} }
func Drop() Expr             { return Expr{&expr.Verdict{Kind: expr.VerdictDrop}} }
func Goto(chain string) Expr { return Expr{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }
func Count() Expr            { return Expr{&expr.Counter{}} }
func Masquerade() Expr       { return Expr{&expr.Masq{}} }

// Reset answers a TCP segment with a reset, and drops it.
func Reset() Expr { return Expr{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}} }

// Value is something of a packet that conditions are about.
type Value struct {
	size uint32 // bytes
	load func(register uint32) Expr
}

// What the kernel knows of a packet besides its bytes. Groups are numbers of links in
// the host's byte order.
var (
	InName   = meta(expr.MetaKeyIIFNAME, ifnameLen)
	InGroup  = meta(expr.MetaKeyIIFGROUP, 4)
	OutName  = meta(expr.MetaKeyOIFNAME, ifnameLen)
	OutGroup = meta(expr.MetaKeyOIFGROUP, 4)
	Protocol = meta(expr.MetaKeyL4PROTO, 1)
	network  = meta(expr.MetaKeyNFPROTO, 1)
)

// What the kernel knows of the connection that a packet belongs to. It knows none of a
// packet that is invalid, or not tracked: no condition about one of these holds then.
var (
	ConnState     = connection(expr.CtKeySTATE, 4) // StateNew and others, in the host's byte order
	ConnStatus    = connection(expr.CtKeySTATUS, 4)
	ConnDirection = connection(expr.CtKeyDIRECTION, 1) // 0: the packet goes as the first one went; 1: back
)

// Bits of ConnState and ConnStatus, from linux/netfilter/nf_conntrack_common.h.
const (
	StateNew         = expr.CtStateBitNEW
	StateRelated     = expr.CtStateBitRELATED // an ICMP error about a connection, mostly
	StatusTranslated = 1 << 5                 // IPS_DST_NAT: the destination was
)

// Fields of headers.
var (
	Source      = NetworkHeader(12, 4) // of IPv4
	Destination = NetworkHeader(16, 4)
	SourcePort  = TransportHeader(0, 2)
	DestPort    = TransportHeader(2, 2)
	TCPFlags    = TransportHeader(13, 1)
)

const (
	ifnameLen    = 16
	ipv4Checksum = 10 // offset
)

func meta(key expr.MetaKey, size uint32) Value {
	return Value{size, func(r uint32) Expr { return Expr{&expr.Meta{Key: key, Register: r}} }}
}

func connection(key expr.CtKey, size uint32) Value {
	return Value{size, func(r uint32) Expr { return Expr{&expr.Ct{Key: key, Register: r}} }}
}

// EthernetHeader is size bytes at an offset of the frame.
func EthernetHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseLLHeader, offset, size)
}

// NetworkHeader is size bytes at an offset of the IP or ARP packet.
func NetworkHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseNetworkHeader, offset, size)
}

// TransportHeader is size bytes at an offset of what the IP packet carries.
func TransportHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseTransportHeader, offset, size)
}

func header(base expr.PayloadBase, offset, size uint32) Value {
	return Value{size, func(r uint32) Expr {
		return Expr{&expr.Payload{DestRegister: r, Base: base, Offset: offset, Len: size}}
	}}
}

// constant is for statements only: nft(8) cannot load a lookup that has a constant in its key.
func constant(data ...byte) Value {
	return Value{uint32(len(data)), func(r uint32) Expr { return Expr{&expr.Immediate{Register: r, Data: data}} }}
}

// And is v & mask ^ xor; nil is all zeros.
func (v Value) And(mask, xor []byte) Value {
	if xor == nil {
		xor = make([]byte, len(mask))
	}
	return Value{v.size, func(r uint32) Expr {
		return append(v.load(r), &expr.Bitwise{SourceRegister: r, DestRegister: r, Len: v.size, Mask: mask, Xor: xor})
	}}
}

// Has matches where any of the bits is set in v, a number in the host's byte order.
func (v Value) Has(bits uint32) Expr {
	return v.And(binary.NativeEndian.AppendUint32(nil, bits), nil).Not(0, 0, 0, 0)
}

// Is matches where v is data.
func (v Value) Is(data ...byte) Expr { return v.compare(expr.CmpOpEq, data) }

// Not matches where v is anything but data.
func (v Value) Not(data ...byte) Expr { return v.compare(expr.CmpOpNeq, data) }

// Within matches where v is an address in p.
func (v Value) Within(p netip.Prefix) Expr { return v.prefix(p).Is(p.Masked().Addr().AsSlice()...) }

// Outside matches where v is an address that is not in p.
func (v Value) Outside(p netip.Prefix) Expr { return v.prefix(p).Not(p.Masked().Addr().AsSlice()...) }

func (v Value) prefix(p netip.Prefix) Value {
	return v.And(net.CIDRMask(p.Bits(), p.Addr().BitLen()), nil)
}

func (v Value) compare(op expr.CmpOp, data []byte) Expr {
	return append(v.load(unix.NFT_REG_1), &expr.Cmp{Op: op, Register: unix.NFT_REG_1, Data: data})
}

// In matches where the values together are a key of the set.
func In(set string, values ...Value) Expr { return lookup(set, false, values) }

// NotIn matches where they are none.
func NotIn(set string, values ...Value) Expr { return lookup(set, true, values) }

func lookup(set string, invert bool, values []Value) (e Expr) {
	words := uint32(0) // registers are of 4 bytes; the old names stand for four of them
	for _, v := range values {
		register := unix.NFT_REG32_00 + words
		if words%4 == 0 {
			register = unix.NFT_REG_1 + words/4
		}
		e = append(e, v.load(register)...)
		words += (v.size + 3) / 4
	}
	return append(e, &expr.Lookup{SourceRegister: unix.NFT_REG_1, SetName: set, Invert: invert})
}

// Write puts v into the header of an IPv4 packet, at an offset, and corrects the checksum.
func Write(offset uint32, v Value) Expr {
	return append(v.load(unix.NFT_REG_1), &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: v.size,
		CsumType: expr.CsumTypeInet, CsumOffset: ipv4Checksum,
	})
}

// IsIPv4 matches in the family INet.
func IsIPv4() Expr { return network.Is(unix.NFPROTO_IPV4) }

// Carries matches, in the family Bridge, frames with a payload of the given type, whether or not
// they have a VLAN tag.
func Carries(etherType uint16) Expr {
	return meta(expr.MetaKeyPROTOCOL, 2).Is(binary.BigEndian.AppendUint16(nil, etherType)...)
}

// FromEthernet matches packets that came in by an Ethernet interface. Outside the family Bridge it
// must precede EthernetHeader, or nft(8) lists a rule that it cannot load.
func FromEthernet() Expr {
	return meta(expr.MetaKeyIIFTYPE, 2).Is(binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)...)
}

// IsTCP matches TCP.
func IsTCP() Expr { return Protocol.Is(unix.IPPROTO_TCP) }

// Name is an interface's name as the kernel compares it: padded with zeros.
func Name(ifname string) []byte {
	b := make([]byte, ifnameLen)
	copy(b, ifname)
	return b
}

// Key joins the parts of a concatenation, each padded to whole registers.
func Key(parts ...[]byte) string {
	var key []byte
	for _, p := range parts {
		key = append(key, p...)
		key = append(key, make([]byte, -len(p)&3)...)
	}
	return string(slices.Clip(key))
}
