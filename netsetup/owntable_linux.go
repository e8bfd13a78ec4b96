package netsetup

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// With Spec.OwnTable, a container reaches Stellar's networks through routing table 999 instead of the main table.
// Docker's address pools lie inside Stellar's default network, and Docker refuses to assign an address that the main
// table already routes. Two rules select the table:
//
//	32001: lookup main suppress_prefixlength 1
//	32002: from 0.0.0.0/32 lookup 999
//
// The first rule gives precedence to the container's other subnets, such as Docker's, because they may lie inside a
// Stellar prefix. The second rule matches only packets that have no source address yet. Replies from the Docker address
// therefore still leave through Docker's interface.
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

// addOwnTableRules adds the routing rules that make the container consult Stellar's separate routing table, if
// Spec.OwnTable is set. All of the container's interfaces share these rules, so they may already exist. cleanGuest
// removes them with the last interface.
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
