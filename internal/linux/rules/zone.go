package rules

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// SetZone assigns a packet to a conntrack zone. It must be used in a chain that runs before connection tracking.
// Connections in different zones are tracked and translated separately, even if their addresses and ports are equal.
func SetZone(zone uint16) Expr {
	return fixed(constant(binary.NativeEndian.AppendUint16(nil, zone)...),
		&expr.Ct{Key: expr.CtKeyZONE, SourceRegister: true, Register: unix.NFT_REG_1})
}

// Untrack exempts a packet from connection tracking, and thus from NAT. It must be used in a chain that runs before
// connection tracking. A later SetZone cancels it.
func Untrack() Expr { return fixed(&expr.Notrack{}) }

// InZone matches packets whose connection is in a conntrack zone.
func InZone(zone uint16) Expr {
	return connection(expr.CtKeyZONE, 2).Is(binary.NativeEndian.AppendUint16(nil, zone)...)
}
