package rules

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Expr is a part of a rule. It consists of conditions that must all match, or of actions.
type Expr []term

// term is one step of an Expr, such as a comparison or a verdict. Calling it appends nftables instructions to the rule
// that the builder is compiling. The instructions may differ between IPv4 and IPv6.
type term func(*builder)

// fixed returns an expression that emits the same instructions for IPv4 and IPv6.
func fixed(code ...expr.Any) Expr { return Expr{func(b *builder) { b.emit(code...) }} }

// byFamily returns an expression that compiles to v4 in an IPv4 rule, and to v6 in an IPv6 rule.
func byFamily(v4, v6 Expr) Expr {
	return Expr{func(b *builder) { b.run(pick(b, v4, v6)) }}
}

// Only returns an expression that restricts a rule to the IP version f, which is IPv4 or IPv6. The compiler then skips
// the rule for the other version. The expression does not test packets, so a rule in a Bridge or INet table also needs
// CarriesIP or IsIP.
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

// WithIPv6 adds e to a rule only if the table is compiled with IPv6 on.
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

// Value is a packet field or a piece of packet metadata that a rule can test.
type Value struct {
	load      func(b *builder, register uint32) (size uint32)
	isAddress bool
	offset6   uint32 // the address's offset in the IPv6 header
}

// These values are packet metadata. Interface groups are in the host's byte order.
var (
	InName   = meta(expr.MetaKeyIIFNAME, ifnameLen)
	InGroup  = meta(expr.MetaKeyIIFGROUP, 4)
	OutName  = meta(expr.MetaKeyOIFNAME, ifnameLen)
	OutGroup = meta(expr.MetaKeyOIFGROUP, 4)
	Protocol = meta(expr.MetaKeyL4PROTO, 1)
	network  = meta(expr.MetaKeyNFPROTO, 1)
)

// These values come from the packet's conntrack entry. Invalid and untracked packets have no entry, so conditions on
// their connection do not match.
var (
	ConnState     = connection(expr.CtKeySTATE, 4) // StateNew and others, in the host's byte order
	ConnStatus    = connection(expr.CtKeySTATUS, 4)
	ConnDirection = connection(expr.CtKeyDIRECTION, 1) // 0 for the original direction, 1 for replies
)

// Bits of ConnState and ConnStatus, from linux/netfilter/nf_conntrack_common.h.
const (
	StateNew         = expr.CtStateBitNEW
	StateRelated     = expr.CtStateBitRELATED // an ICMP error about a connection, mostly
	StateUntracked   = expr.CtStateBitUNTRACKED
	StatusConfirmed  = 1 << 3 // IPS_CONFIRMED: the connection's first packet has left the hooks
	StatusTranslated = 1 << 5 // IPS_DST_NAT: the connection has destination NAT
)

// These values are header fields.
//
// A rule may compare Source or Destination with an IPv4 address or prefix. When that rule is compiled for IPv6, it uses
// the corresponding address in the cluster's IPv6 prefix. A comparison with an IPv6 address makes the rule IPv6-only.
var (
	Source      = address(sourceOffset, 8)
	Destination = address(destinationOffset, 24)
	SourcePort  = TransportHeader(0, 2)
	DestPort    = TransportHeader(2, 2)
	TCPFlags    = TransportHeader(13, 1)
)

// RangeProtocol replaces Protocol in lookups in interval sets, where nft 1.0.6 cannot load `meta l4proto`. For IPv6 it
// reads the protocol from conntrack, because the IPv6 header may name an extension header instead.
var RangeProtocol = Value{load: func(b *builder, r uint32) uint32 {
	return pick(b, NetworkHeader(9, 1), connection(expr.CtKeyPROTOCOL, 1)).load(b, r)
}}

const ifnameLen = 16

// The offsets of the addresses in the IPv4 header.
const sourceOffset, destinationOffset = 12, 16

// loadedBy returns a Value that is loaded by a single nftables instruction. The callback builds that instruction for a
// given destination register. size is the value's length in bytes.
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

// NetworkHeader returns a field of the IPv4 or ARP header, given the field's offset and size in bytes. A rule that uses
// the field cannot be compiled for IPv6.
func NetworkHeader(offset, size uint32) Value {
	return Value{load: func(b *builder, r uint32) uint32 {
		b.needIPv4()
		return header(expr.PayloadBaseNetworkHeader, offset, size).load(b, r)
	}}
}

// TransportHeader returns size bytes at an offset in the transport header, which follows any IPv6 extension headers.
func TransportHeader(offset, size uint32) Value {
	return header(expr.PayloadBaseTransportHeader, offset, size)
}

func header(base expr.PayloadBase, offset, size uint32) Value {
	return loadedBy(size, func(r uint32) expr.Any { return &expr.Payload{DestRegister: r, Base: base, Offset: offset, Len: size} })
}

// address returns an address field, given its offsets in the IPv4 and the IPv6 header.
func address(offset4, offset6 uint32) Value {
	return Value{isAddress: true, offset6: offset6, load: func(b *builder, r uint32) uint32 {
		return header(expr.PayloadBaseNetworkHeader, pick(b, offset4, offset6), pick[uint32](b, net.IPv4len, net.IPv6len)).load(b, r)
	}}
}

// constant loads data into the first register for a statement. Do not use it in a lookup's key, because nft(8) cannot
// load such a rule.
func constant(data ...byte) expr.Any { return &expr.Immediate{Register: unix.NFT_REG_1, Data: data} }

// And returns (v & mask) ^ xor. A nil xor means all zeros. If v is an address, the result cannot be compiled for IPv6.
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

// First and Last return the first and the last address of the subnet that contains v. bits is the subnet's IPv4 prefix
// length. When a rule is compiled for IPv6, the number of host bits stays the same, so /24 becomes /120.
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

// Lacks returns a condition that is true if v&bits == 0.
func (v Value) Lacks(bits uint32) Expr {
	return v.And(binary.NativeEndian.AppendUint32(nil, bits), nil).Is(0, 0, 0, 0)
}

// Is matches if v equals data.
func (v Value) Is(data ...byte) Expr { return v.compare(expr.CmpOpEq, data) }

// Constant returns a Value that is the same IPv4 address for every packet. Use it with Refresh to add a fixed address
// to a set.
func Constant(a netip.Addr) Value {
	return Value{load: func(b *builder, register uint32) uint32 {
		b.emit(&expr.Immediate{Register: register, Data: a.AsSlice()})
		return 4
	}}
}

// HasPrefix matches where v, the name of an interface, begins with prefix.
func (v Value) HasPrefix(prefix string) Expr { return v.Is([]byte(prefix)...) }

// LacksPrefix matches if the interface name v does not begin with prefix.
func (v Value) LacksPrefix(prefix string) Expr { return v.Not([]byte(prefix)...) }

// Not matches if v differs from data.
func (v Value) Not(data ...byte) Expr { return v.compare(expr.CmpOpNeq, data) }

// Between matches if the port v is in the range of count ports that begins at first.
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

// In matches if the concatenation of the values is a key of the set.
func In(set string, values ...Value) Expr { return lookup(expr.Lookup{SetName: set}, values) }

// Refresh adds the concatenation of the values to a set with a Timeout, or restarts the timeout of that element.
func Refresh(set string, values ...Value) Expr {
	return Expr{func(b *builder) {
		loadKey(b, values)
		b.emit(&expr.Dynset{SrcRegKey: unix.NFT_REG_1, SetName: b.setName(set), Operation: unix.NFT_DYNSET_OP_UPDATE})
	}}
}

// HasSocket matches packets that belong to a local socket, unless that socket has the option IP_TRANSPARENT.
func HasSocket() Expr { return socketIs(expr.SocketKeyTransparent, 0) }

// HasWildcardSocket matches packets whose socket is bound to the wildcard address.
func HasWildcardSocket() Expr { return socketIs(expr.SocketKeyWildcard, 1) }

// HasAnySocket is like HasSocket, but also matches a socket with the option IP_TRANSPARENT.
func HasAnySocket() Expr {
	return fixed(&expr.Socket{Key: expr.SocketKeyTransparent, Register: unix.NFT_REG_1}, &expr.Cmp{Op: expr.CmpOpLte, Register: unix.NFT_REG_1, Data: []byte{1}})
}

func socketIs(key expr.SocketKey, value byte) Expr {
	return fixed(&expr.Socket{Key: key, Register: unix.NFT_REG_1}, &expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: []byte{value}})
}

// NotIn matches if the concatenation of the values is not a key of the set.
func NotIn(set string, values ...Value) Expr {
	return lookup(expr.Lookup{SetName: set, Invert: true}, values)
}

func lookup(l expr.Lookup, values []Value) Expr {
	return Expr{func(b *builder) {
		loadKey(b, values)
		l := l
		l.SourceRegister, l.SetName = unix.NFT_REG_1, b.setName(l.SetName)
		b.emit(&l)
	}}
}

// loadKey loads the concatenation of the values, beginning at the first register.
func loadKey(b *builder, values []Value) {
	words := uint32(0)
	for _, v := range values {
		words += (v.load(b, registerAt(words)) + 3) / 4
	}
}

// registerAt returns the register at an offset given in 4-byte words. At multiples of 16 bytes it uses the older 128-bit
// register numbers.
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

// Key builds the key of an nftables set element from its fields, such as an address and a port. It pads each field with
// zeros to a multiple of 4 bytes, because that is the size of an nftables register.
func Key(parts ...[]byte) string {
	var key []byte
	for _, p := range parts {
		key = append(key, p...)
		key = append(key, make([]byte, -len(p)&3)...)
	}
	return string(slices.Clip(key))
}
