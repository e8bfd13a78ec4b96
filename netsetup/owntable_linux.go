package netsetup

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// With Spec.OwnTable the routes to Stellar's networks are not in the container's main table:
//
//	32001: lookup main suppress_prefixlength 1   the other networks' subnets, which may lie inside ours
//	32002: from 0.0.0.0/32 lookup 999            packets without a source address yet
//
// Docker refuses to assign an address that a route in the main table covers, and its pools lie inside the default
// network. The separate table also keeps replies from Docker's address on Docker's interface.
const (
	ownTable          = sourceTableBase - 1
	otherRulePriority = sourceRulePriority + 1
	ownRulePriority   = sourceRulePriority + 2
)

var ownTableRules = []nlx.PolicyRule{
	// MinBits makes the lookup ignore the default route, and also the two /1 routes that VPN programs use to override
	// it.
	{Priority: otherRulePriority, Protocol: protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, MinBits: 2},
	{Priority: ownRulePriority, Protocol: protocol, Lookup: true, Table: ownTable, Src: netip.PrefixFrom(netip.IPv4Unspecified(), 32)},
}

// addOwnTableRules adds the missing rules. All interfaces of the container share them, and cleanGuest removes
// them with the last interface.
func (a *attachment) addOwnTableRules() error {
	if !a.spec.OwnTable {
		return nil
	}
	return addPolicyRules(a.guest, ownTableRules)
}

// addPolicyRules adds the routing rules in list that the container does not have yet.
func addPolicyRules(guest *nlx.Conn, list []nlx.PolicyRule) error {
	have, err := guest.PolicyRules()
	if err != nil {
		return err
	}
	for _, want := range list {
		if slices.ContainsFunc(have, func(r nlx.PolicyRule) bool { return r.Protocol == protocol && r.Priority == want.Priority }) {
			continue
		}
		if err := guest.PolicyRuleAdd(want); err != nil {
			return err
		}
	}
	return nil
}
