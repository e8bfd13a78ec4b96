package ipam

import (
	"fmt"
	"math"
	"net/netip"

	"stellar.io/stellar/ipam/ipampb"
)

// The generated conversions of wire_commands.go call these functions for single values. A value that is malformed on
// the wire, such as an address of five bytes, becomes the zero value, which the command then refuses. Every replica must
// decode such a value in the same way, so these rules never change.

func addrToPB(a netip.Addr) []byte { return a.AsSlice() }

func addrFromPB(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a
}

func prefixToPB(p netip.Prefix) *ipampb.Prefix {
	if !p.IsValid() {
		return nil
	}
	return &ipampb.Prefix{Addr: p.Addr().AsSlice(), Bits: uint32(p.Bits())}
}

func prefixFromPB(p *ipampb.Prefix) netip.Prefix {
	a, ok := netip.AddrFromSlice(p.GetAddr())
	if !ok || p.GetBits() > uint32(a.BitLen()) {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(a, int(p.GetBits()))
}

// hashFromPB returns zero for anything but 32 bytes.
func hashFromPB(b []byte) (h [32]byte) {
	if len(b) == len(h) {
		copy(h[:], b)
	}
	return h
}

// hashToPB leaves a missing hash out.
func hashToPB(h [32]byte) []byte {
	if h == ([32]byte{}) {
		return nil
	}
	return h[:]
}

func roleToPB(r Role) (ipampb.Role, error) {
	if r > RoleNode {
		return 0, fmt.Errorf("%w: %s", ErrInvalid, r)
	}
	return ipampb.Role(r), nil
}

func modeToPB(m Mode) (ipampb.Mode, error) {
	if m > ModeRouted {
		return 0, fmt.Errorf("%w: %s", ErrInvalid, m)
	}
	return ipampb.Mode(m), nil
}

func ownerKindToPB(k OwnerKind) (ipampb.OwnerKind, error) {
	if k > OwnerClient {
		return 0, fmt.Errorf("%w: %s", ErrInvalid, k)
	}
	return ipampb.OwnerKind(k), nil
}

func leaseStateToPB(s LeaseState) (ipampb.LeaseState, error) {
	if s > Cooling {
		return 0, fmt.Errorf("%w: %s", ErrInvalid, s)
	}
	return ipampb.LeaseState(s), nil
}

func subnetBitsToPB(bits int) (uint32, error) {
	if bits < 0 || bits > 128 {
		return 0, fmt.Errorf("%w: subnet prefix /%d", ErrInvalid, bits)
	}
	return uint32(bits), nil
}

func roleFromPB(r ipampb.Role) Role                   { return Role(r) }
func modeFromPB(m ipampb.Mode) Mode                   { return Mode(m) }
func ownerKindFromPB(k ipampb.OwnerKind) OwnerKind    { return OwnerKind(k) }
func leaseStateFromPB(s ipampb.LeaseState) LeaseState { return LeaseState(s) }

func uint16ToPB(n uint16) uint32   { return uint32(n) }
func uint16FromPB(n uint32) uint16 { return uint16(n) }
func uint32FromPB(n uint32) int    { return int(n) }
func int64ToPB(n int) int64        { return int64(n) }
func int64FromPB(n int64) int      { return int(n) }

func lansToPB(l LANs) []string     { return l.IDs() }
func lansFromPB(ids []string) LANs { return LANsOf(ids...) }

// narrow converts v to a smaller integer type. If v does not fit, it returns 0, which fails validation.
func narrow[T uint8 | uint16](v uint32) T {
	if uint32(T(v)) != v {
		return 0
	}
	return T(v)
}

func portOrZero(port uint32) uint16 { return narrow[uint16](port) }

func grantToPB(g Grant) *ipampb.Grant {
	return &ipampb.Grant{From: g.From, To: g.To, Protocol: uint32(g.Protocol), Port: uint32(g.Port)}
}

// grantFromPB returns the zero Grant, which is refused, for numbers that are too large.
func grantFromPB(m *ipampb.Grant) Grant {
	if m.GetProtocol() > math.MaxUint8 || m.GetPort() > math.MaxUint16 {
		return Grant{}
	}
	return Grant{m.GetFrom(), m.GetTo(), uint8(m.GetProtocol()), uint16(m.GetPort())}
}

func listenPortToPB(l ListenPort) *ipampb.ListenPort {
	if l == (ListenPort{}) {
		return nil
	}
	return &ipampb.ListenPort{Node: l.Node, Protocol: uint32(l.Protocol), Address: addrToPB(l.Address), Private: l.Private, Port: uint32(l.Port), Count: uint32(l.Count)}
}

func listenPortFromPB(m *ipampb.ListenPort) ListenPort {
	l := ListenPort{m.GetNode(), narrow[uint8](m.GetProtocol()), addrFromPB(m.GetAddress()), m.GetPrivate(), narrow[uint16](m.GetPort()), narrow[uint16](m.GetCount())}
	if len(m.GetAddress()) > 0 && !l.Address.IsValid() {
		l.Count = 0 // Make validation fail, because a malformed address must not open the port on all addresses.
	}
	return l
}

func portTargetToPB(t NameOwner) *ipampb.PortTarget {
	if t == (NameOwner{}) {
		return nil
	}
	return portTargetFieldsToPB(&t)
}

// checkedFactsFromPB drops both the key and the port if either is malformed.
func checkedFactsFromPB(m *ipampb.SetFacts) Facts {
	f := factsFromPB(m)
	if m.GetPort() > math.MaxUint16 || len(m.GetKey()) != len(f.Key) {
		f.Key, f.Port = [32]byte{}, 0
	}
	return f
}

// serviceAddrFromPB returns the zero address, which is refused, if the service's port is too large.
func serviceAddrFromPB(m *ipampb.SetService) netip.Addr {
	if m.GetPort() > math.MaxUint16 {
		return netip.Addr{}
	}
	return addrFromPB(m.GetAddr())
}

// projectNetworksToPB stores each entry of c.Former in the message of its network.
func projectNetworksToPB(c UpProject) (list []*ipampb.ProjectNetwork) {
	for _, n := range c.Networks {
		m := projectNetworkToPB(n)
		m.Former = prefixToPB(c.Former[n.Name])
		list = append(list, m)
	}
	return list
}

func formerSubnetsFromPB(list []*ipampb.ProjectNetwork) (former map[string]netip.Prefix) {
	for _, m := range list {
		subnet := prefixFromPB(m.GetFormer())
		if !subnet.IsValid() {
			continue
		}
		if former == nil {
			former = map[string]netip.Prefix{}
		}
		former[m.GetName()] = subnet
	}
	return former
}
