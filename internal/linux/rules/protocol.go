package rules

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// IsIP matches packets of the IP version for which the rule is compiled. Use it in the family INet.
func IsIP() Expr { return byFamily(network.Is(unix.NFPROTO_IPV4), IsIPv6()) }

// IsIPv6 matches IPv6 packets in the family INet, even if the keeper has no IPv6 prefix.
func IsIPv6() Expr { return network.Is(unix.NFPROTO_IPV6) }

// CarriesIP matches Ethernet frames that carry IPv4, or IPv6 when the rule is compiled for IPv6. Frames with a VLAN tag
// match too. Use it instead of IsIP in Bridge tables.
func CarriesIP() Expr {
	carries := func(etherType uint16) Expr {
		return meta(expr.MetaKeyPROTOCOL, 2).Is(binary.BigEndian.AppendUint16(nil, etherType)...)
	}
	return byFamily(carries(unix.ETH_P_IP), carries(unix.ETH_P_IPV6))
}

// FromEthernet matches packets that arrived on an Ethernet interface.
//
// Put it before any use of EthernetHeader, except in Bridge tables. Otherwise nft(8) prints the rule in an invalid
// form, and a saved ruleset cannot be loaded again.
func FromEthernet() Expr {
	return meta(expr.MetaKeyIIFTYPE, 2).Is(binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)...)
}

// ToLinkType matches packets that leave by an interface of the given type, such as unix.ARPHRD_LOOPBACK.
func ToLinkType(linkType uint16) Expr {
	return meta(expr.MetaKeyOIFTYPE, 2).Is(binary.NativeEndian.AppendUint16(nil, linkType)...)
}

// ViaGateway matches packets whose next hop is the given IPv4 address. It works only in an IPv4 table.
func ViaGateway(gateway netip.Addr) Expr {
	nextHop := loadedBy(4, func(r uint32) expr.Any { return &expr.Rt{Register: r, Key: expr.RtNexthop4} })
	return nextHop.Is(gateway.AsSlice()...)
}

// IsTCP matches TCP.
func IsTCP() Expr { return Protocol.Is(unix.IPPROTO_TCP) }

// ClampMSS lowers the maximum segment size in a TCP SYN to fit the MTU of the routes in both directions.
func ClampMSS() Expr {
	const syn, optionMSS = 2, 2
	return slices.Concat(IsTCP(), TCPFlags.And([]byte{syn}, nil).Not(0), fixed(
		&expr.Rt{Register: unix.NFT_REG_1, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: unix.NFT_REG_1, DestRegister: unix.NFT_REG_1, Op: expr.ByteorderHton, Len: 2, Size: 2},
		&expr.Exthdr{SourceRegister: unix.NFT_REG_1, Type: optionMSS, Offset: 2, Len: 2, Op: expr.ExthdrOpTcpopt}))
}

// IsICMP matches ICMP in an IPv4 rule, and ICMPv6 in an IPv6 rule.
func IsICMP() Expr { return byFamily(Protocol.Is(unix.IPPROTO_ICMP), Protocol.Is(unix.IPPROTO_ICMPV6)) }

// ICMPType is the type of a message that IsICMP has matched.
var ICMPType = TransportHeader(0, 1)

// IsRedirect matches ICMP messages that name a better next hop.
func IsRedirect() Expr {
	const redirect4, redirect6 = 5, 137
	return append(IsICMP(), byFamily(ICMPType.Is(redirect4), ICMPType.Is(redirect6))...)
}

// HasFragmentHeader matches packets with an IPv6 fragment header, and restricts the rule to IPv6.
func HasFragmentHeader() Expr {
	return append(Only(IPv6), fixed(
		&expr.Exthdr{DestRegister: unix.NFT_REG_1, Type: unix.IPPROTO_FRAGMENT, Len: 1, Flags: unix.NFT_EXTHDR_F_PRESENT, Op: expr.ExthdrOpIpv6},
		&expr.Cmp{Op: expr.CmpOpEq, Register: unix.NFT_REG_1, Data: []byte{1}})...)
}

// The DSCP is six bits of the first two bytes of either IP header.
const (
	dscpMask               = 0x3f
	dscpShift4, dscpShift6 = 2, 6
	ipv4Checksum           = 10 // the checksum's offset in the IPv4 header
)

var headerStart = header(expr.PayloadBaseNetworkHeader, 0, 2)

func be16(v uint16) []byte { return binary.BigEndian.AppendUint16(nil, v) }

// HasDSCP matches packets with this DSCP.
func HasDSCP(dscp uint16) Expr {
	at := func(shift int) Expr { return headerStart.And(be16(dscpMask<<shift), nil).Is(be16(dscp << shift)...) }
	return byFamily(at(dscpShift4), at(dscpShift6))
}

// SetDSCP replaces a packet's DSCP, and corrects the checksum of IPv4.
func SetDSCP(dscp uint16) Expr {
	return Expr{func(b *builder) {
		shift := pick(b, dscpShift4, dscpShift6)
		size := headerStart.And(be16(^(uint16(dscpMask)<<shift)), be16(dscp<<shift)).load(b, unix.NFT_REG_1)
		write := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: unix.NFT_REG_1, Base: expr.PayloadBaseNetworkHeader, Len: size}
		if !b.ipv6 {
			write.CsumType, write.CsumOffset = expr.CsumTypeInet, ipv4Checksum
		}
		b.emit(write)
	}}
}
