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
type Expr []term

// term appends its instructions for the builder's IP version.
type term func(*builder)

// fixed is the same for IPv4 and IPv6.
func fixed(code ...expr.Any) Expr { return Expr{func(b *builder) { b.emit(code...) }} }

// byFamily is v4 in a rule for IPv4, and v6 in its counterpart.
func byFamily(v4, v6 Expr) Expr {
	return Expr{func(b *builder) { b.run(pick(b, v4, v6)) }}
}

// Only restricts a rule to IPv4 or to IPv6. It matches nothing: in the families Bridge and INet the
// rule also needs CarriesIP or IsIP.
func Only(f Family) Expr {
	return Expr{func(b *builder) { b.omit = b.omit || f != pick(b, IPv4, IPv6) }}
}

// ForIPv4 adds e to a rule, but not to the rule's IPv6 counterpart.
func ForIPv4(e Expr) Expr { return byFamily(e, nil) }

// FamilyOf returns IPv4 or IPv6.
func FamilyOf(a netip.Addr) Family {
	if a.Is6() {
		return IPv6
	}
	return IPv4
}

// WithIPv6 is e in tables that have to pass IPv6, and nothing in the others.
func WithIPv6(e Expr) Expr {
	return Expr{func(b *builder) {
		if b.prefix.IsValid() {
			b.run(e)
		}
	}}
}

// Verdicts and actions.
func Accept() Expr           { return fixed(&expr.Verdict{Kind: expr.VerdictAccept}) }
func Drop() Expr             { return fixed(&expr.Verdict{Kind: expr.VerdictDrop}) }
func Goto(chain string) Expr { return fixed(&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}) }
func Jump(chain string) Expr { return fixed(&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}) }
func Return() Expr           { return fixed(&expr.Verdict{Kind: expr.VerdictReturn}) }
func Count() Expr            { return fixed(&expr.Counter{}) }
func Masquerade() Expr       { return fixed(&expr.Masq{}) }

// Reset answers a TCP segment with a reset, and drops it.
func Reset() Expr { return fixed(&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}) }

// Refuse answers a packet with ICMP's "port unreachable", and drops it.
func Refuse() Expr {
	const code4, code6 = 3, 4
	return byFamily(fixed(&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: code4}), fixed(&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: code6}))
}

// Value is something of a packet that conditions are about.
type Value struct {
	load      func(b *builder, register uint32) (size uint32)
	isAddress bool
	offset6   uint32 // of an address in the IPv6 header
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

// Fields of headers. An IPv4 address or prefix that Source or Destination is compared with stands
// for its image in the IPv6 counterpart. One of IPv6 restricts the rule to IPv6.
var (
	Source      = address(sourceOffset, 8)
	Destination = address(destinationOffset, 24)
	SourcePort  = TransportHeader(0, 2)
	DestPort    = TransportHeader(2, 2)
	TCPFlags    = TransportHeader(13, 1)
)

// RangeProtocol is Protocol for the key of a set of ranges, where nft 1.0.6 cannot load
// `meta l4proto`. For IPv6 it is the connection's, because the header may name an extension header.
var RangeProtocol = Value{load: func(b *builder, r uint32) uint32 {
	return pick(b, NetworkHeader(9, 1), connection(expr.CtKeyPROTOCOL, 1)).load(b, r)
}}

const ifnameLen = 16

// The offsets of the addresses in the IPv4 header.
const sourceOffset, destinationOffset = 12, 16

// loadedBy returns a value of a fixed size.
func loadedBy(size uint32, instruction func(register uint32) expr.Any) Value {
	return Value{load: func(b *builder, r uint32) uint32 {
		b.emit(instruction(r))
		return size
	}}
}

func meta(key expr.MetaKey, size uint32) Value {
	return loadedBy(size, func(r uint32) expr.Any { return &expr.Meta{Key: key, Register: r} })
}

func connection(key expr.CtKey, size uint32) Value {
	return loadedBy(size, func(r uint32) expr.Any { return &expr.Ct{Key: key, Register: r} })
}

// EthernetHeader is size bytes at an offset of the frame.
func EthernetHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseLLHeader, offset, size)
}

// NetworkHeader is size bytes at an offset of the IPv4 or ARP packet. It has no IPv6 counterpart.
func NetworkHeader(offset, size uint32) Value {
	return Value{load: func(b *builder, r uint32) uint32 {
		b.needIPv4()
		return header(expr.PayloadBaseNetworkHeader, offset, size).load(b, r)
	}}
}

// TransportHeader is size bytes at an offset of what the IP packet carries, behind any extension headers.
func TransportHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseTransportHeader, offset, size)
}

func header(base expr.PayloadBase, offset, size uint32) Value {
	return loadedBy(size, func(r uint32) expr.Any { return &expr.Payload{DestRegister: r, Base: base, Offset: offset, Len: size} })
}

// address is an address at one offset of the IPv4 header, and at another of the IPv6 header.
func address(offset4, offset6 uint32) Value {
	return Value{isAddress: true, offset6: offset6, load: func(b *builder, r uint32) uint32 {
		return header(expr.PayloadBaseNetworkHeader, pick(b, offset4, offset6), pick[uint32](b, net.IPv4len, net.IPv6len)).load(b, r)
	}}
}

// constant loads data for a statement: nft(8) cannot load a lookup that has a constant in its key.
func constant(data ...byte) expr.Any { return &expr.Immediate{Register: unix.NFT_REG_1, Data: data} }

// And is v & mask ^ xor; nil is all zeros. Of an address it has no IPv6 counterpart.
func (v Value) And(mask, xor []byte) Value {
	if xor == nil {
		xor = make([]byte, len(mask))
	}
	return Value{load: func(b *builder, r uint32) uint32 {
		if v.isAddress {
			b.needIPv4()
		}
		size := v.load(b, r)
		b.emit(&expr.Bitwise{SourceRegister: r, DestRegister: r, Len: size, Mask: mask, Xor: xor})
		return size
	}}
}

// First and Last are the ends of the IPv4 prefix of a length that has the address v, and of its image.
func (v Value) First(bits int) Value { return v.prefixEnd(bits, 0) }
func (v Value) Last(bits int) Value  { return v.prefixEnd(bits, 0xff) }

func (v Value) prefixEnd(bits int, fill byte) Value {
	return Value{load: func(b *builder, r uint32) uint32 {
		size := 8 * pick(b, net.IPv4len, net.IPv6len)
		mask := net.CIDRMask(size-32+bits, size)
		host := make([]byte, len(mask))
		for i := range mask {
			host[i] = fill &^ mask[i]
		}
		return Value{load: v.load}.And(mask, host).load(b, r)
	}}
}

// Has matches where any of the bits is set in v, a number in the host's byte order.
func (v Value) Has(bits uint32) Expr {
	return v.And(binary.NativeEndian.AppendUint32(nil, bits), nil).Not(0, 0, 0, 0)
}

// Lacks matches where none of the bits is set in v.
func (v Value) Lacks(bits uint32) Expr {
	return v.And(binary.NativeEndian.AppendUint32(nil, bits), nil).Is(0, 0, 0, 0)
}

// Is matches where v is data.
func (v Value) Is(data ...byte) Expr { return v.compare(expr.CmpOpEq, data) }

// Constant returns an IPv4 address as a value, for a key of a set.
func Constant(a netip.Addr) Value {
	return Value{load: func(b *builder, register uint32) uint32 {
		b.emit(&expr.Immediate{Register: register, Data: a.AsSlice()})
		return 4
	}}
}

// HasPrefix matches where v, the name of an interface, begins with prefix.
func (v Value) HasPrefix(prefix string) Expr { return v.Is([]byte(prefix)...) }

// LacksPrefix matches the other names.
func (v Value) LacksPrefix(prefix string) Expr { return v.Not([]byte(prefix)...) }

// Not matches where v is anything but data.
func (v Value) Not(data ...byte) Expr { return v.compare(expr.CmpOpNeq, data) }

// Between matches where v, a port, is one of count ports from first on.
func (v Value) Between(first uint16, count int) Expr {
	if count == 1 {
		return v.Is(be16(first)...)
	}
	return Expr{func(b *builder) {
		v.load(b, unix.NFT_REG_1)
		b.emit(&expr.Range{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, FromData: be16(first), ToData: be16(first + uint16(count-1))})
	}}
}

// AtLeast matches where v, a big-endian number, is not below data.
func (v Value) AtLeast(data ...byte) Expr { return v.compare(expr.CmpOpGte, data) }

// Within matches where v is an address in p.
func (v Value) Within(p netip.Prefix) Expr { return v.comparePrefix(expr.CmpOpEq, p) }

// Outside matches where v is an address that is not in p.
func (v Value) Outside(p netip.Prefix) Expr { return v.comparePrefix(expr.CmpOpNeq, p) }

func (v Value) comparePrefix(op expr.CmpOp, p netip.Prefix) Expr {
	return Expr{func(b *builder) {
		p := b.subnet(p)
		if size := p.Bits() / 8; p.Addr().Is6() && size > 0 && p.Bits()%8 == 0 { // the kernel inlines no mask of 16 bytes
			b.run(header(expr.PayloadBaseNetworkHeader, v.offset6, uint32(size)).compare(op, p.Addr().AsSlice()[:size]))
			return
		}
		masked := Value{load: v.load}.And(net.CIDRMask(p.Bits(), p.Addr().BitLen()), nil)
		b.run(masked.compare(op, p.Masked().Addr().AsSlice()))
	}}
}

func (v Value) compare(op expr.CmpOp, data []byte) Expr {
	return Expr{func(b *builder) {
		data := data
		if a, ok := netip.AddrFromSlice(data); ok && v.isAddress {
			data = b.addr(a).AsSlice()
		}
		v.load(b, unix.NFT_REG_1)
		b.emit(&expr.Cmp{Op: op, Register: unix.NFT_REG_1, Data: data})
	}}
}

// In matches where the values together are a key of the set.
func In(set string, values ...Value) Expr { return lookup(expr.Lookup{SetName: set}, values) }

// Refresh adds v to a set with a Timeout, or restarts the timeout of that element.
func Refresh(set string, v Value) Expr {
	return Expr{func(b *builder) {
		v.load(b, unix.NFT_REG_1)
		b.emit(&expr.Dynset{SrcRegKey: unix.NFT_REG_1, SetName: b.set(set), Operation: unix.NFT_DYNSET_OP_UPDATE})
	}}
}

// HasSocket matches the packets for which this host has an ordinary socket.
func HasSocket() Expr { return socketIs(expr.SocketKeyTransparent, 0) }

// HasWildcardSocket matches those whose socket listens at all addresses.
func HasWildcardSocket() Expr { return socketIs(expr.SocketKeyWildcard, 1) }

// HasAnySocket is like HasSocket, but also matches a socket with the option IP_TRANSPARENT.
func HasAnySocket() Expr {
	return fixed(&expr.Socket{Key: expr.SocketKeyTransparent, Register: unix.NFT_REG_1}, &expr.Cmp{Op: expr.CmpOpLte, Register: unix.NFT_REG_1, Data: []byte{1}})
}

func socketIs(key expr.SocketKey, value byte) Expr {
	return fixed(&expr.Socket{Key: key, Register: unix.NFT_REG_1}, &expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: []byte{value}})
}

// NotIn matches where they are none.
func NotIn(set string, values ...Value) Expr {
	return lookup(expr.Lookup{SetName: set, Invert: true}, values)
}

func lookup(l expr.Lookup, values []Value) Expr {
	return Expr{func(b *builder) {
		words := uint32(0)
		for _, v := range values {
			words += (v.load(b, registerAt(words)) + 3) / 4
		}
		l := l
		l.SourceRegister, l.SetName = unix.NFT_REG_1, b.set(l.SetName)
		b.emit(&l)
	}}
}

// registerAt returns the register after so many of 4 bytes. The old names stand for four of them.
func registerAt(words uint32) uint32 {
	if words%4 == 0 {
		return unix.NFT_REG_1 + words/4
	}
	return unix.NFT_REG32_00 + words
}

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
