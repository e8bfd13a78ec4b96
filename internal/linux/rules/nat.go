package rules

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Protocols is the type of what an IP packet carries: unix.IPPROTO_TCP, ….
var Protocols = nftables.TypeInetProto

// NotToHost matches packets to an address that this host does not have.
func NotToHost() Expr {
	local := binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)
	return Expr{
		&expr.Fib{Register: unix.NFT_REG_1, ResultADDRTYPE: true, FlagDADDR: true},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: unix.NFT_REG_1, Data: local},
	}
}

// SendTo translates the destination of IPv4 packets to what a map of addresses and ports has
// for the key; the next rule judges packets for which it has nothing.
func SendTo(m string, key ...Value) Expr {
	e := lookup(m, false, key)
	found := e[len(e)-1].(*expr.Lookup)
	found.IsDestRegSet, found.DestRegister = true, unix.NFT_REG_1
	return append(e, &expr.NAT{
		Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, Specified: true,
		RegAddrMin: unix.NFT_REG_1, RegProtoMin: unix.NFT_REG32_01,
	})
}

// SendToAddr translates the destination address of IPv4 packets. Later NAT chains of the hook
// do not see the packet, also if a is its destination already.
func SendToAddr(a netip.Addr) Expr {
	return append(constant(a.AsSlice()...).load(unix.NFT_REG_1),
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: unix.NFT_REG_1})
}

// SendAs translates the source of IPv4 packets.
func SendAs(a netip.Addr) Expr {
	return append(constant(a.AsSlice()...).load(unix.NFT_REG_1),
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: unix.NFT_REG_1})
}

// TakeIn has a bridge hand a frame to the host instead of passing it on. mac is the bridge's.
func TakeIn(mac []byte) Expr {
	const host = 0 // PACKET_HOST of linux/if_packet.h
	return append(constant(mac...).load(unix.NFT_REG_1),
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseLLHeader, Offset: 0, Len: uint32(len(mac))},
		&expr.Immediate{Register: unix.NFT_REG_1, Data: []byte{host}},
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: unix.NFT_REG_1})
}

// IsRedirect matches ICMP messages that name a better next hop.
func IsRedirect() Expr {
	const redirect = 5
	return append(Protocol.Is(unix.IPPROTO_ICMP), TransportHeader(0, 1).Is(redirect)...)
}
