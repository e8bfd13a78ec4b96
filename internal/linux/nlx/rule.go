package nlx

import (
	"fmt"
	"math"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// PolicyRule is a routing rule. The library's RuleList drops a rule's action, and its
// RuleAdd drops suppress_prefixlength for tables above 255.
type PolicyRule struct {
	IPv6     bool
	Priority uint32
	Protocol uint8 // identifies the program that added the rule
	Lookup   bool  // true if the action is a lookup in Table, false if it rejects or jumps
	Table    uint32
	// Always is true if the rule has no selector and so matches all packets.
	Always bool

	Src, Dst   netip.Prefix // zero matches any address
	In         string       // the incoming interface; "" matches any
	Mark, Mask uint32       // a zero Mask matches any mark
	// Extended is true if the rule is inverted, or has a selector or suppressor that PolicyRule cannot represent.
	Extended bool

	// MinBits makes the lookup ignore routes with shorter prefixes (suppress_prefixlength).
	MinBits int
	// Grouped makes the lookup accept a route only if its interface has been assigned to an interface group. The
	// default group, 0, does not count (suppress_ifgroup 0).
	Grouped bool
}

// PolicyRules returns the IPv4 routing rules in the order of their evaluation.
func (c *Conn) PolicyRules() ([]PolicyRule, error) { return c.FamilyPolicyRules(unix.AF_INET) }

// FamilyPolicyRules is like PolicyRules, but takes the address family.
func (c *Conn) FamilyPolicyRules(family int) ([]PolicyRule, error) {
	rules, err := dump(c, parseRule, unix.RTM_GETRULE, &nl.RtMsg{RtMsg: unix.RtMsg{Family: uint8(family)}})
	if err != nil {
		return nil, fmt.Errorf("list routing rules: %w", err)
	}
	return rules, nil
}

// PolicyRuleAdd adds a rule after the existing rules of the same priority, even if an identical rule exists. If
// r.Lookup is false, the rule's action is blackhole.
func (c *Conn) PolicyRuleAdd(r PolicyRule) error {
	if err := c.change(unix.RTM_NEWRULE, unix.NLM_F_CREATE, r.request()...); err != nil {
		return fmt.Errorf("add routing rule %d: %w", r.Priority, err)
	}
	return nil
}

// PolicyRuleDel deletes the first rule that matches all of r's attributes. The error wraps unix.ENOENT if there is
// none.
func (c *Conn) PolicyRuleDel(r PolicyRule) error {
	if err := c.change(unix.RTM_DELRULE, 0, r.request()...); err != nil {
		return fmt.Errorf("delete routing rule %d: %w", r.Priority, err)
	}
	return nil
}

func (r PolicyRule) request() []nl.NetlinkRequestData {
	msg := &nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET, Type: unix.FR_ACT_BLACKHOLE}}
	if r.IPv6 {
		msg.Family = unix.AF_INET6
	}
	data := []nl.NetlinkRequestData{msg}
	add := func(typ int, value []byte) { data = append(data, nl.NewRtAttr(typ, value)) }
	add(unix.FRA_PRIORITY, nl.Uint32Attr(r.Priority))
	add(unix.FRA_PROTOCOL, nl.Uint8Attr(r.Protocol))
	if r.Lookup {
		msg.Type = unix.FR_ACT_TO_TBL
		add(unix.FRA_TABLE, nl.Uint32Attr(r.Table))
	}
	if r.Src.IsValid() {
		msg.Src_len = uint8(r.Src.Bits())
		add(unix.FRA_SRC, r.Src.Addr().AsSlice())
	}
	if r.Dst.IsValid() {
		msg.Dst_len = uint8(r.Dst.Bits())
		add(unix.FRA_DST, r.Dst.Addr().AsSlice())
	}
	if r.In != "" {
		add(unix.FRA_IIFNAME, nl.ZeroTerminated(r.In))
	}
	if r.Mask != 0 {
		add(unix.FRA_FWMARK, nl.Uint32Attr(r.Mark))
		add(unix.FRA_FWMASK, nl.Uint32Attr(r.Mask))
	}
	if r.MinBits > 0 {
		add(unix.FRA_SUPPRESS_PREFIXLEN, nl.Uint32Attr(uint32(r.MinBits-1)))
	}
	if r.Grouped {
		add(unix.FRA_SUPPRESS_IFGROUP, nl.Uint32Attr(0))
	}
	return data
}

func parseRule(b []byte) (PolicyRule, bool) {
	msg := nl.DeserializeRtMsg(b) // struct fib_rule_hdr has the same layout; Type is the action
	r := PolicyRule{IPv6: msg.Family == unix.AF_INET6, Table: uint32(msg.Table), Lookup: msg.Type == unix.FR_ACT_TO_TBL}
	selective := msg.Tos != 0 || msg.Flags&unix.FIB_RULE_INVERT != 0
	for typ, v := range attrs(b, msg.Len()) {
		switch n := number(v); typ {
		case unix.FRA_PRIORITY:
			r.Priority = n
		case unix.FRA_PROTOCOL:
			r.Protocol = uint8(n)
		case unix.FRA_TABLE:
			r.Table = n
		case unix.FRA_SUPPRESS_PREFIXLEN:
			if n != math.MaxUint32 {
				r.MinBits = int(n) + 1
			}
		case unix.FRA_SUPPRESS_IFGROUP:
			r.Grouped, r.Extended = n == 0, n != 0
		case unix.FRA_FWMARK:
			r.Mark = n
		case unix.FRA_FWMASK:
			r.Mask = n
		case unix.FRA_SRC:
			r.Src = netip.PrefixFrom(IP(v), int(msg.Src_len))
		case unix.FRA_DST:
			r.Dst = netip.PrefixFrom(IP(v), int(msg.Dst_len))
		case unix.FRA_IIFNAME:
			r.In = unix.ByteSliceToString(v)
		case unix.FRA_OIFNAME, unix.FRA_UID_RANGE, unix.FRA_IP_PROTO, unix.FRA_SPORT_RANGE, unix.FRA_DPORT_RANGE, unix.FRA_TUN_ID, unix.FRA_L3MDEV:
			selective = true
		}
	}
	r.Extended = r.Extended || selective
	anyAddress := !r.Src.IsValid() && !r.Dst.IsValid()
	anyMark := r.Mark == 0 && r.Mask == 0
	r.Always = !selective && anyAddress && anyMark && r.In == ""
	return r, msg.Family == unix.AF_INET || r.IPv6
}
