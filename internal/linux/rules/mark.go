package rules

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// labelsSize is the size of a connection's 128 labels, in bytes.
const labelsSize = 16

// MarkIs matches packets with exactly this mark.
func MarkIs(mark uint32) Expr {
	return meta(expr.MetaKeyMARK, 4).Is(binary.NativeEndian.AppendUint32(nil, mark)...)
}

// SetMark replaces the packet's mark.
func SetMark(mark uint32) Expr {
	return fixed(constant(binary.NativeEndian.AppendUint32(nil, mark)...),
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: unix.NFT_REG_1})
}

// LacksMarkBit matches packets whose mark does not have the bit.
func LacksMarkBit(bit uint32) Expr { return meta(expr.MetaKeyMARK, 4).Lacks(bit) }

// SetMarkBit sets or clears one bit of the packet's mark, and keeps the others.
func SetMarkBit(bit uint32, set bool) Expr {
	var xor []byte
	if set {
		xor = binary.NativeEndian.AppendUint32(nil, bit)
	}
	changed := meta(expr.MetaKeyMARK, 4).And(binary.NativeEndian.AppendUint32(nil, ^bit), xor)
	return Expr{func(b *builder) {
		changed.load(b, unix.NFT_REG_1)
		b.emit(&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: unix.NFT_REG_1})
	}}
}

// HasLabel matches packets whose connection has the given conntrack label. Labels are numbered from 0 to 127.
func HasLabel(label int) Expr {
	return connection(expr.CtKeyLABELS, labelsSize).And(labelBits(label), nil).Not(make([]byte, labelsSize)...)
}

// LacksLabel matches tracked packets whose connection does not have the label.
func LacksLabel(label int) Expr {
	return connection(expr.CtKeyLABELS, labelsSize).And(labelBits(label), nil).Is(make([]byte, labelsSize)...)
}

// SetLabel adds a conntrack label to the packet's connection. Do not put a NAT statement after it in the same rule,
// because nft 1.0.6 then mistakes later names such as "label" for keywords and cannot load the saved ruleset.
func SetLabel(label int) Expr {
	return fixed(constant(labelBits(label)...),
		&expr.Ct{Key: expr.CtKeyLABELS, SourceRegister: true, Register: unix.NFT_REG_1})
}

// labelBits is a label as nft(8) encodes it: one bit of a number in the host's byte order.
func labelBits(label int) []byte {
	bits := make([]byte, labelsSize)
	bits[label/8] = 1 << (label % 8)
	if binary.NativeEndian.Uint16([]byte{0, 1}) == 1 {
		slices.Reverse(bits)
	}
	return bits
}
