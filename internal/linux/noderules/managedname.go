package noderules

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/linux/rules"
)

// The rules recognise a managed bridge by the prefix of its name, so that they also confine a bridge that Docker creates
// while no agent runs. Other interfaces, such as br-storage, can have that prefix too. Node.Lookalikes lists them, and
// the conditions in this file exclude them. A host without such an interface gets no additional condition.

const (
	// ManagedBridgePrefix begins the names of the Docker bridges that Stellar has created for its networks.
	ManagedBridgePrefix = "br-st"

	lookalikeSet = "lookalikes" // Node.Lookalikes.
)

func (n Node) isManagedBridge(name string) bool {
	return strings.HasPrefix(name, ManagedBridgePrefix) && !slices.Contains(n.Lookalikes, name)
}

func (b *builder) fromManagedBridge() rules.Expr { return b.managedBridge(rules.InName) }
func (b *builder) toManagedBridge() rules.Expr   { return b.managedBridge(rules.OutName) }

func (b *builder) managedBridge(ifname rules.Value) rules.Expr {
	if len(b.Lookalikes) == 0 {
		return ifname.HasPrefix(ManagedBridgePrefix)
	}
	return slices.Concat(ifname.HasPrefix(ManagedBridgePrefix), rules.NotIn(b.lookalikes(), ifname))
}

func (b *builder) lookalikes() string { return b.ip.interfaceSet(lookalikeSet, b.Lookalikes) }

// unlessToManagedBridge returns IPv4 rules that run the statement for the packets that meet the condition and do not
// leave by a managed bridge. Lookalikes need a rule of their own, because a rule cannot have alternatives.
func (b *builder) unlessToManagedBridge(comment string, condition, statement rules.Expr) []rules.Rule {
	list := oneRule(comment, condition, outLacksManagedPrefix(), statement)
	if len(b.Lookalikes) > 0 {
		list = append(list, rule(comment+", to an unmanaged br-st* interface", condition, rules.In(b.lookalikes(), rules.OutName), statement))
	}
	return ipv4Only(list...)
}

// inLacksManagedPrefix and outLacksManagedPrefix match neither managed bridges nor lookalikes. So they suit only rules
// that merely skip later checks.
func inLacksManagedPrefix() rules.Expr  { return rules.InName.LacksPrefix(ManagedBridgePrefix) }
func outLacksManagedPrefix() rules.Expr { return rules.OutName.LacksPrefix(ManagedBridgePrefix) }

// managedBridgePatterns returns the interface names with which iptables matches the bridges in n.Docker, which must not be nil.
func (n Node) managedBridgePatterns() (patterns []string) {
	if len(n.Docker.Bridges) > 0 && len(n.Lookalikes) == 0 {
		return []string{ManagedBridgePrefix + "+"}
	}
	for _, bridge := range n.Docker.Bridges {
		patterns = append(patterns, bridge.Name)
	}
	return patterns
}

// unmanagedDeliveryBridges returns the bridges to which forwarded ports deliver packets, except the managed bridges.
func (n Node) unmanagedDeliveryBridges() []string {
	return slices.DeleteFunc(n.Forwards.Spec.Bridges(), n.isManagedBridge)
}
