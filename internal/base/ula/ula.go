// Package ula derives IPv6 addresses from IPv4 addresses. A cluster has one unique local /96 (RFC 4193), and the low 32
// bits of each address are the IPv4 address, so IPv6 needs no allocator.
//
// The agent, the DNS server, the CLI and the CNI plugins use the package. Start reading at Prefix in ula.go.
package ula

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Bits is the length of a cluster's prefix.
const Bits = 96

// Range holds all unique local addresses.
var Range = netip.MustParsePrefix("fc00::/7")

// ErrInvalid is returned for a prefix that a cluster cannot use.
var ErrInvalid = errors.New("invalid IPv6 prefix")

// Prefix is a cluster's /96. The zero Prefix means that IPv6 is off, and maps everything to
// zero values.
type Prefix struct{ base netip.Addr }

// Random returns a prefix with a random global ID.
func Random() Prefix {
	b := [16]byte{0xfd}
	_, _ = rand.Read(b[1:6]) // never fails
	return Prefix{netip.AddrFrom16(b)}
}

// Parse reads a unique local prefix of /96 or shorter, and returns its first /96.
func Parse(s string) (Prefix, error) {
	p, err := netip.ParsePrefix(strings.TrimSpace(s))
	switch {
	case err != nil || !p.Addr().Is6() || p.Addr().Is4In6():
		return Prefix{}, fmt.Errorf("%w %q: write it as fd12:3456:789a::/96", ErrInvalid, s)
	case !Range.Contains(p.Addr()) || p.Bits() < Range.Bits():
		return Prefix{}, fmt.Errorf("%w %s: only unique local prefixes (%s) are supported", ErrInvalid, p, Range)
	case p.Bits() > Bits:
		return Prefix{}, fmt.Errorf("%w %s: the last 32 bits hold the IPv4 address, so it must be /%d or shorter", ErrInvalid, p, Bits)
	case p != p.Masked():
		return Prefix{}, fmt.Errorf("%w %s: it has host bits; did you mean %s?", ErrInvalid, p, p.Masked())
	}
	return Prefix{p.Addr()}, nil
}

// From converts a unique local /96 to a Prefix. It returns the zero Prefix for any other argument.
func From(p netip.Prefix) Prefix {
	if p.Bits() != Bits || !Range.Contains(p.Addr()) {
		return Prefix{}
	}
	return Prefix{p.Masked().Addr()}
}

// IsValid reports whether p is not the zero Prefix.
func (p Prefix) IsValid() bool { return p.base.IsValid() }

// Prefix returns the /96.
func (p Prefix) Prefix() netip.Prefix {
	if !p.IsValid() {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(p.base, Bits)
}

// String returns the /96, or "off".
func (p Prefix) String() string {
	if !p.IsValid() {
		return "off"
	}
	return p.Prefix().String()
}

// Addr returns the IPv6 address of an IPv4 address.
func (p Prefix) Addr(v4 netip.Addr) netip.Addr {
	if !p.IsValid() || !v4.Is4() {
		return netip.Addr{}
	}
	b, low := p.base.As16(), v4.As4()
	copy(b[Bits/8:], low[:])
	return netip.AddrFrom16(b)
}

// Subnet returns the IPv6 prefix of an IPv4 prefix: a /22 becomes a /118.
func (p Prefix) Subnet(v4 netip.Prefix) netip.Prefix {
	addr := p.Addr(v4.Addr())
	if !addr.IsValid() || !v4.IsValid() {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(addr, Bits+v4.Bits())
}

// IPv4 is the inverse of Addr. It reports false for an address outside p.
func (p Prefix) IPv4(v6 netip.Addr) (netip.Addr, bool) {
	if !p.Prefix().Contains(v6) {
		return netip.Addr{}, false
	}
	b := v6.As16()
	return netip.AddrFrom4([4]byte(b[Bits/8:])), true
}
