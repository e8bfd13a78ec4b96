package nlx

import (
	"fmt"
	"math"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// PolicyRule is an IPv4 routing rule. The library's RuleList drops a rule's action.
type PolicyRule struct {
	Priority uint32
	Lookup   bool // its action is a lookup in Table; otherwise it rejects or jumps
	Table    uint32
	// Always: the rule has no selector.
	Always bool
	// MinBits: routes with shorter prefixes are ignored (suppress_prefixlength).
	MinBits int
}

// PolicyRules returns the IPv4 routing rules in the order of their evaluation.
func (c *Conn) PolicyRules() ([]PolicyRule, error) {
	rules, err := dump(c, parseRule, unix.RTM_GETRULE, &nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET}})
	if err != nil {
		return nil, fmt.Errorf("list routing rules: %w", err)
	}
	return rules, nil
}

func parseRule(b []byte) (PolicyRule, bool) {
	msg := nl.DeserializeRtMsg(b) // struct fib_rule_hdr has the same layout; Type is the action
	r := PolicyRule{Table: uint32(msg.Table), Lookup: msg.Type == unix.FR_ACT_TO_TBL, Always: msg.Tos == 0 && msg.Flags&unix.FIB_RULE_INVERT == 0}
	for typ, v := range attrs(b, msg.Len()) {
		switch n := number(v); typ {
		case unix.FRA_PRIORITY:
			r.Priority = n
		case unix.FRA_TABLE:
			r.Table = n
		case unix.FRA_SUPPRESS_PREFIXLEN:
			if n != math.MaxUint32 {
				r.MinBits = int(n) + 1
			}
		case unix.FRA_FWMARK, unix.FRA_FWMASK:
			r.Always = r.Always && n == 0
		case unix.FRA_DST, unix.FRA_SRC, unix.FRA_IIFNAME, unix.FRA_OIFNAME, unix.FRA_UID_RANGE, unix.FRA_IP_PROTO,
			unix.FRA_SPORT_RANGE, unix.FRA_DPORT_RANGE, unix.FRA_TUN_ID, unix.FRA_L3MDEV:
			r.Always = false
		}
	}
	return r, msg.Family == unix.AF_INET
}
