package rules

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// ChainOutline describes the control flow of a chain, which may belong to another program.
type ChainOutline struct {
	Name       string
	PolicyDrop bool
	Rules      []RuleOutline
}

// RuleOutline says what a rule does with packets, but not which packets it matches.
type RuleOutline struct {
	// Target is a chain's name or an iptables target, such as ACCEPT. It is empty for a rule that only counts or marks.
	Target string
	// Goto is true if packets do not return from the target chain.
	Goto bool
	// Conditional is true if some packets may not match the rule.
	Conditional bool
	// Handle identifies the rule within its table.
	Handle uint64
}

// Outline returns the chains of any program's table, with all their rules in order.
func (k *Keeper) Outline(family Family, table string) (outlines []ChainOutline, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	err = k.exchange(func(c *lastingConn) error {
		chains, err := c.ListChainsOfTableFamily(family)
		if err != nil {
			return err
		}
		byChain, err := c.outlineRules(family, table)
		for _, chain := range chains {
			if chain.Table.Name == table {
				drops := chain.Policy != nil && *chain.Policy == nftables.ChainPolicyDrop
				outlines = append(outlines, ChainOutline{Name: chain.Name, PolicyDrop: drops, Rules: byChain[chain.Name]})
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", table, err)
	}
	return outlines, nil
}

// outlineRules returns a table's rules by chain name. It decodes the kernel's reply itself, because the library's
// GetRules omits unknown expressions and fails on some known ones, such as `ct original proto-dst`.
func (c *lastingConn) outlineRules(family Family, table string) (map[string][]RuleOutline, error) {
	filter, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_RULE_TABLE, Data: []byte(table + "\x00")}})
	if err != nil {
		return nil, err
	}
	replies, err := c.socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append([]byte{byte(family), unix.NFNETLINK_V0, 0, 0}, filter...),
	})
	if err != nil {
		return nil, err
	}
	byChain := make(map[string][]RuleOutline)
	for _, reply := range replies {
		rule := attribute(reply.Data[min(nfgenmsgSize, len(reply.Data)):])
		expressions, err := netlink.UnmarshalAttributes(rule.child(unix.NFTA_RULE_EXPRESSIONS))
		if err != nil {
			return nil, err
		}
		var outline RuleOutline
		if _, err := binary.Decode(rule.child(unix.NFTA_RULE_HANDLE), binary.BigEndian, &outline.Handle); err != nil {
			return nil, fmt.Errorf("decode rule handle: %w", err)
		}
		for _, e := range expressions {
			outline.addExpression(e.Data)
		}
		chain := rule.child(unix.NFTA_RULE_CHAIN).text()
		byChain[chain] = append(byChain[chain], outline)
	}
	return byChain, nil
}

func (r *RuleOutline) addExpression(expression attribute) {
	data := expression.child(unix.NFTA_EXPR_DATA)
	switch expression.child(unix.NFTA_EXPR_NAME).text() {
	case "counter":
	case "log":
		r.Target = "LOG"
	case "reject":
		r.Target = "REJECT"
	case "queue":
		r.Target = "NFQUEUE"
	case "target":
		r.Target = data.child(unix.NFTA_TARGET_NAME).text()
	case "immediate":
		r.setVerdict(data.child(unix.NFTA_IMMEDIATE_DATA).child(unix.NFTA_DATA_VERDICT))
	case "match":
		if data.child(unix.NFTA_MATCH_NAME).text() != "comment" {
			r.Conditional = true
		}
	case "lookup":
		r.Conditional = true
		if register, isMap := data.child(unix.NFTA_LOOKUP_DREG).number(); isMap && register == unix.NFT_REG_VERDICT {
			r.Target = "DROP" // A verdict map can hold any verdict, so assume the strictest.
		}
	default:
		r.Conditional = true
	}
}

func (r *RuleOutline) setVerdict(verdict attribute) {
	const drop, accept = 0, 1 // NF_DROP and NF_ACCEPT in linux/netfilter.h
	code, isVerdict := verdict.child(unix.NFTA_VERDICT_CODE).number()
	if !isVerdict {
		return
	}
	switch code {
	case drop:
		r.Target = "DROP"
	case accept:
		r.Target = "ACCEPT"
	case unix.NFT_RETURN:
		r.Target = "RETURN"
	case unix.NFT_JUMP, unix.NFT_GOTO:
		r.Target, r.Goto = verdict.child(unix.NFTA_VERDICT_CHAIN).text(), code == unix.NFT_GOTO
	}
}

// attribute is the payload of a netlink attribute. It is nil for a missing attribute.
type attribute []byte

// child returns the nested attribute with the given type.
func (a attribute) child(typ uint16) attribute {
	decoder, err := netlink.NewAttributeDecoder(a)
	for err == nil && decoder.Next() {
		if decoder.Type() == typ {
			return decoder.Bytes()
		}
	}
	return nil
}

func (a attribute) text() string {
	text, _, _ := strings.Cut(string(a), "\x00")
	return text
}

func (a attribute) number() (value int32, ok bool) {
	_, err := binary.Decode(a, binary.BigEndian, &value)
	return value, err == nil
}
