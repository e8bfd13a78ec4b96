// Package rules keeps all of Stellar's nftables tables. Others hand it sections: sets,
// maps, chains and rules, and the elements. It does not know why a section is there.
//
// It promises: a section is written whole, in one transaction, so no packet is judged
// by half of it; a change of elements touches no rule; what others change is found and
// put right, for each section alike; only tables of sections are changed; and they stay
// when the process ends.
//
// Tables are written for IPv4. While the keeper has an IPv6 prefix, it generates their IPv6
// counterparts (compile.go) and changes both families in one transaction.
package rules

import (
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Family is what a table's rules see: frames, ARP, or packets of some protocol.
type Family = nftables.TableFamily

// Families.
const (
	INet   = nftables.TableFamilyINet
	IPv4   = nftables.TableFamilyIPv4
	IPv6   = nftables.TableFamilyIPv6
	ARP    = nftables.TableFamilyARP
	Bridge = nftables.TableFamilyBridge
)

// familyNames are those of nft(8).
var familyNames = map[Family]string{INet: "inet", IPv4: "ip", IPv6: "ip6", ARP: "arp", Bridge: "bridge"}

// Table is what a section says in one family.
type Table struct {
	Family Family
	Sets   []Set
	Chains []Chain
	// IPv4Only: the table has no IPv6 counterpart.
	IPv4Only bool
}

// Set is a set, or a map, without its elements.
type Set struct {
	Name  string // once in a section
	Key   []Type // each fills whole registers of 4 bytes
	Value []Type // of a map; nil: a set
	// Ranges: the keys are ranges (RangeKey) that do not overlap. They change only together
	// with the whole set, by Sync.
	Ranges bool
	// PerFamily: the elements of the IPv6 counterpart are not derived from this set's. The caller
	// gives them under the name IPv6Set(Name), and again after each SetIPv6.
	PerFamily bool
	// Timeout, unless it is zero, is how long an element stays. Only rules add elements then: see Refresh.
	Timeout time.Duration
}

// Type is that of a key or a value.
type Type = nftables.SetDatatype

// Types.
var (
	Ifname    = nftables.TypeIFName
	EtherAddr = nftables.TypeEtherAddr
	IPv4Addr  = nftables.TypeIPAddr
	Port      = nftables.TypeInetService
)

// Elements are those of sets and maps, by name: values by key, "" in a set.
type Elements map[string]map[string]string

// Chain is a list of rules. Without a type only other rules lead to it.
//
// While the kernel commits the replacement of a table, a packet passes the new base chain and then the old one.
// A base chain that changes packets must therefore be idempotent.
type Chain struct {
	Name     string
	Type     ChainType
	Hook     Hook
	Priority Priority
	Rules    []Rule
	// Only, if set, restricts the chain to an IPv4 table or to its IPv6 counterpart.
	Only Family
}

// hook describes where the kernel calls the chain. It is empty unless the chain is a base chain.
func (c Chain) hook() string {
	if c.Type == "" {
		return ""
	}
	return hookOf(c.Type, c.Hook, c.Priority)
}

// ChainType says what a base chain may do, and Hook and Priority where it is called.
type (
	ChainType = nftables.ChainType
	Hook      = nftables.ChainHook
	Priority  = nftables.ChainPriority
)

// Types of chains, and where the kernel calls them.
const (
	Filter = nftables.ChainTypeFilter
	NAT    = nftables.ChainTypeNAT
	Route  = nftables.ChainTypeRoute // the kernel routes a packet again if the chain changes its mark

	Prerouting  nftables.ChainHook = 0
	Input       nftables.ChainHook = 1
	Forward     nftables.ChainHook = 2
	Output      nftables.ChainHook = 3
	Postrouting nftables.ChainHook = 4
	ARPInput    nftables.ChainHook = 0 // NF_ARP_IN of linux/netfilter_arp.h
)

// Rule is one rule. By its comment it is recognised.
type Rule struct {
	Comment string
	Expr    Expr

	code []expr.Any // of a compiled rule, in place of Expr
}

// NewRule joins what must hold and what is done then.
func NewRule(comment string, parts ...Expr) Rule {
	r := Rule{Comment: comment}
	for _, p := range parts {
		r.Expr = append(r.Expr, p...)
	}
	return r
}

// Part is one table, chain or rule of a section.
type Part struct {
	Family Family
	table  string
	chain  string // "": the table itself
	hook   string // of a base chain, with type and priority
	rule   string // its comment; "": no rule, or none of ours
}

// Chain returns the name of the part's chain, or "" if the part is a whole table.
func (p Part) Chain() string { return p.chain }

// String is what nft(8) would call it.
func (p Part) String() string {
	family := familyNames[p.Family]
	switch {
	case p.chain == "":
		return "table " + family + " " + p.table
	case p.rule == "":
		return "chain " + family + " " + p.table + " " + p.chain
	}
	return fmt.Sprintf("rule %q of chain %s %s %s", p.rule, family, p.table, p.chain)
}

func hookOf(typ nftables.ChainType, hook nftables.ChainHook, priority nftables.ChainPriority) string {
	return fmt.Sprint(typ, hook, priority)
}
