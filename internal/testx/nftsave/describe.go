package nftsave

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// Describe returns one line for each table, set, element, chain and rule of Stellar in the kernel,
// sorted. Rules that differ only in registers, counter values, the width of loads or the order of
// conditions have the same line.
func Describe(ns *testx.NetNS) ([]string, error) {
	c, err := nftables.New(nftables.WithNetNSFd(ns.FD), nftables.AsLasting())
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.CloseLasting() }()
	tables, err := c.ListTables()
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, t := range tables {
		if !strings.HasPrefix(t.Name, tablePrefix) {
			continue
		}
		own, err := describeTable(c, t)
		if err != nil {
			return nil, fmt.Errorf("read table %s: %w", t.Name, err)
		}
		for _, line := range own {
			lines = append(lines, fmt.Sprintf("%s (family %d): %s", t.Name, t.Family, line))
		}
	}
	slices.Sort(lines)
	return lines, nil
}

func describeTable(c *nftables.Conn, t *nftables.Table) ([]string, error) {
	lines := []string{fmt.Sprint("flags ", t.Flags)}
	sets, err := c.GetSets(t)
	if err != nil {
		return nil, err
	}
	keySizes := map[string]uint32{}
	for _, s := range sets {
		keySizes[s.Name] = s.KeyType.Bytes
		lines = append(lines, fmt.Sprintf("set %s: %s : %s, interval %t, concatenation %t", s.Name, s.KeyType.Name, s.DataType.Name, s.Interval, s.Concatenation))
		elements, err := c.GetSetElements(s)
		if err != nil {
			return nil, err
		}
		for _, e := range elements {
			keySizes[s.Name] = uint32(len(e.Key)) // The library loses the key's type of a verdict map.
			if e.IntervalEnd && len(bytes.Trim(e.Key, "\x00")) == 0 {
				continue // nft adds this marker before the first interval.
			}
			if e.KeyEnd == nil {
				e.KeyEnd = e.Key
			}
			lines = append(lines, fmt.Sprintf("element of %s: %x-%x : %x, end %t", s.Name, e.Key, e.KeyEnd, e.Val, e.IntervalEnd))
		}
	}
	chains, err := c.ListChainsOfTableFamily(t.Family)
	if err != nil {
		return nil, err
	}
	for _, ch := range chains {
		if ch.Table.Name != t.Name {
			continue
		}
		if ch.Hooknum != nil {
			lines = append(lines, fmt.Sprintf("chain %s: %s, hook %d, priority %d, policy %d", ch.Name, ch.Type, *ch.Hooknum, *ch.Priority, *ch.Policy))
		}
		rules, err := c.GetRules(t, ch)
		if err != nil {
			return nil, err
		}
		for i, r := range rules {
			m := machine{keySizes: keySizes}
			for _, e := range r.Exprs {
				m.run(e)
			}
			comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
			lines = append(lines, fmt.Sprintf("rule %d of %s %q: %s", i, ch.Name, comment, m.String()))
		}
	}
	return lines, nil
}

// symbol is one byte of a register: source & mask ^ xor.
type symbol struct {
	source    string
	mask, xor byte
}

func (s symbol) String() string {
	switch {
	case s.mask == 0:
		return fmt.Sprintf("%02x", s.xor)
	case s.mask == 0xff && s.xor == 0:
		return s.source
	}
	return fmt.Sprintf("%s&%02x^%02x", s.source, s.mask, s.xor)
}

// machine evaluates one rule symbolically.
type machine struct {
	keySizes   map[string]uint32
	registers  [128]symbol
	conditions []string // since the last statement
	steps      []string
}

// at returns the register bytes starting at register r.
func (m *machine) at(r uint32) []symbol {
	if r >= unix.NFT_REG32_00 {
		return m.registers[(r-unix.NFT_REG32_00)*4:]
	}
	return m.registers[(r-unix.NFT_REG_1)*unix.NFT_REG_SIZE:]
}

// load puts size bytes of source into register r, padded with zeros.
func (m *machine) load(r uint32, source string, offset, size uint32) {
	clear(m.at(r)[:(size+3)&^3])
	for i := range size {
		m.at(r)[i] = symbol{source: fmt.Sprintf("%s[%d]", source, offset+i), mask: 0xff}
	}
}

func (m *machine) statement(format string, args ...any) {
	slices.Sort(m.conditions)
	m.steps = append(append(m.steps, slices.Compact(m.conditions)...), fmt.Sprintf(format, args...))
	m.conditions = nil
}

func (m *machine) String() string {
	m.statement("end")
	return strings.Join(m.steps, "; ")
}

func (m *machine) run(e expr.Any) {
	switch e := e.(type) {
	case *expr.Payload:
		if e.OperationType == expr.PayloadWrite {
			m.statement("header%d[%d] = %v, checksums %s", e.Base, e.Offset, m.at(e.SourceRegister)[:e.Len], updatedChecksums(e))
			return
		}
		m.load(e.DestRegister, fmt.Sprint("header", e.Base), e.Offset, e.Len)
	case *expr.Meta:
		m.access(fmt.Sprint("meta", e.Key), e.Register, e.SourceRegister)
	case *expr.Ct:
		if e.Register == 0 { // the library does not read a statement's source register
			e.Register, e.SourceRegister = unix.NFT_REG_1, true
		}
		m.access(fmt.Sprintf("ct%d/%d", e.Key, e.Direction), e.Register, e.SourceRegister)
	case *expr.Fib:
		lookup := *e
		lookup.Register = 0
		m.access(fmt.Sprint("fib", lookup), e.Register, false)
	case *expr.Exthdr:
		if e.DestRegister == 0 {
			m.statement("exthdr%d/%d[%d] = %v", e.Op, e.Type, e.Offset, m.at(unix.NFT_REG_1)[:e.Len])
			return
		}
		m.load(e.DestRegister, fmt.Sprintf("exthdr%d/%d/%d", e.Op, e.Type, e.Flags), e.Offset, e.Len)
	case *expr.Immediate:
		clear(m.at(e.Register)[:(len(e.Data)+3)&^3])
		for i, b := range e.Data {
			m.at(e.Register)[i].xor = b
		}
	case *expr.Bitwise:
		for i, s := range m.at(e.SourceRegister)[:e.Len] {
			m.at(e.DestRegister)[i] = symbol{s.source, s.mask & e.Mask[i], s.xor&e.Mask[i] ^ e.Xor[i]}
		}
	case *expr.Cmp:
		m.compare(e)
	case *expr.Lookup:
		lookup := fmt.Sprintf("%v in %s is %t", m.at(e.SourceRegister)[:m.keySizes[e.SetName]], e.SetName, !e.Invert)
		m.conditions = append(m.conditions, lookup)
		if e.IsDestRegSet && e.DestRegister != unix.NFT_REG_VERDICT {
			m.access(e.SetName, e.DestRegister, false)
		}
	case *expr.NAT:
		var port []symbol
		if e.RegProtoMin != 0 {
			port = m.at(e.RegProtoMin)[:2]
		}
		size := net.IPv4len
		if e.Family == unix.NFPROTO_IPV6 {
			size = net.IPv6len
		}
		m.statement("nat%d to %v %v, random %t", e.Type, m.at(e.RegAddrMin)[:size], port, e.Random || e.FullyRandom)
	case *expr.Counter:
		m.statement("counter")
	default:
		m.statement("%T%+v", e, e)
	}
}

// updatedChecksums describes the checksums that a write to a packet updates. The kernel has two ways to update UDP's
// checksum after a write to the UDP header: by its offset, as Debian 12's nft asks, or by a flag, as Debian 13's nft asks.
func updatedChecksums(write *expr.Payload) string {
	const udpChecksum = 6
	inTransportHeader := write.Base == expr.PayloadBaseTransportHeader
	byOffset := write.CsumType == expr.CsumTypeInet && write.CsumOffset == udpChecksum && write.CsumFlags == 0
	byFlag := write.CsumType == expr.CsumTypeNone && write.CsumFlags == unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR
	if inTransportHeader && (byOffset || byFlag) {
		return "of the transport header"
	}
	return fmt.Sprintf("of type %d at %d, flags %d", write.CsumType, write.CsumOffset, write.CsumFlags)
}

// access loads or stores a value whose size only the kernel knows.
func (m *machine) access(name string, r uint32, store bool) {
	if store {
		m.statement("%s = %v", name, m.at(r)[:4])
		return
	}
	m.load(r, name, 0, unix.NFT_REG_SIZE)
}

func (m *machine) compare(e *expr.Cmp) {
	var equal []string
	for i, b := range e.Data {
		if s := m.at(e.Register)[i]; s.mask != 0 || s.xor != b {
			equal = append(equal, fmt.Sprintf("%v=%02x", s, b))
		}
	}
	if e.Op != expr.CmpOpEq {
		equal = []string{fmt.Sprintf("cmp%d%v", e.Op, equal)}
	}
	m.conditions = append(m.conditions, equal...)
}
