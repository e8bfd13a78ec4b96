package rules

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ChainName is the value type of a verdict map. Each element's value is the name of a regular chain, to which JumpByMap
// jumps. Such a map has no Ranges, and only IPv4 rules can use it.
var ChainName = nftables.TypeVerdict

// JumpByMap looks up the concatenation of the values in a map of ChainName, and jumps to the resulting chain. If the key
// is missing, evaluation continues with the next rule.
func JumpByMap(m string, key ...Value) Expr {
	return slices.Concat(Only(IPv4), lookup(expr.Lookup{SetName: m, IsDestRegSet: true, DestRegister: unix.NFT_REG_VERDICT}, key))
}

func (s Set) holdsChains() bool { return slices.Contains(s.Value, ChainName) }

// verdictMapDefinition is the result of definitionOf for every verdict map. It omits the key's type, which the library
// overwrites with the value's type when it reads such a map.
const verdictMapDefinition = "verdict map"

func isVerdictMap(set *nftables.Set) bool {
	return set.DataType.Name == ChainName.Name || set.KeyType.Name == ChainName.Name
}

// jumpTarget returns the chain to which an element of a verdict map jumps. For any other verdict, the result is the name
// of no chain of Stellar.
func jumpTarget(e nftables.SetElement) string {
	var outline RuleOutline
	outline.setVerdict(e.Val)
	if outline.Goto {
		return ""
	}
	return outline.Target
}
