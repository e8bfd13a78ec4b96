package firewall

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// Renumbering describes a Docker network's move to a new subnet and a new bridge.
type Renumbering struct {
	Network  string
	Old, New Segment
	// OldIsShared means that other networks use Old.Subnet too. Firewall rules for only a part of that subnet are then
	// ignored, because they may be meant for another network.
	OldIsShared bool
}

// Segment is a Docker network as a packet filter sees it.
type Segment struct {
	Subnet  netip.Prefix
	Gateway netip.Addr // invalid if it is not known
	Bridge  string
}

// OutdatedRule is a rule that treats a network's new addresses or bridge differently from the old ones.
type OutdatedRule struct {
	// Description quotes the rule and names its chain. A ufw rule is shown as a ufw command instead.
	Description string
	Networks    []string
	// Fix is a command that extends the rule to the new addresses. It is "" if the user has to edit the rule, for
	// example because it names a single container.
	Fix string
	// Caveat is set if Fix changes only the kernel's rules, and not the file from which they are loaded.
	Caveat cause.Caveat
}

// Outdated returns the user's firewall rules that the address changes would break. A rule is omitted if its chain
// already has an equivalent rule for the new addresses.
//
// The fixes are safe to run in the returned order: an earlier fix never shifts a later fix's rule number.
func (r Ruleset) Outdated(changes []Renumbering) (outdated []OutdatedRule) {
	for _, c := range r.Chains {
		if !isUsersChain(c) {
			continue
		}
		for _, u := range updatesOf(c, changes) {
			found := u.describe(r.fileOf(c))
			isRepeated := slices.ContainsFunc(outdated, func(o OutdatedRule) bool { return o.Description == found.Description })
			if !isRepeated { // One ufw rule can appear twice in iptables: once for TCP and once for UDP.
				outdated = append(outdated, found)
			}
		}
	}
	return outdated
}

// updatesOf returns an update for each outdated rule of the chain, ordered from the end of the chain to its beginning.
func updatesOf(c *Chain, changes []Renumbering) (updates []update) {
	clauses := clausesOf(c)
	for i := range slices.Backward(c.Rules) {
		if !isUsersRule(c, c.Rules[i]) {
			continue
		}
		u := update{chain: c, index: i, position: i, lastConflict: -1, clauses: clauses}
		for _, own := range clauses {
			if own.index == i {
				u.addExemptions(own, changes)
				u.addCopies(own, changes)
			}
		}
		if len(u.networks) > 0 {
			updates = append(updates, u)
		}
	}
	if !isUFWChain(c) { // The ufw commands contain no computed rule numbers, so they need no sorting.
		slices.SortStableFunc(updates, func(a, b update) int { return b.position - a.position })
	}
	return updates
}

// isUsersChain reports whether c is an IPv4 chain that can contain the user's own rules.
func isUsersChain(c *Chain) bool {
	ofDocker := c.Table == dockerTable || isDockersChain(c)
	ofStellar := strings.HasPrefix(c.Table, "stellar") || strings.HasPrefix(c.Name, "STELLAR")
	onlyLogs := strings.HasPrefix(c.Name, "ufw-user-logging-")
	if ofDocker || ofStellar || onlyLogs {
		return false
	}
	return c.Family == "ip" || c.Family == "inet"
}

// dockerRules matches "TABLE CHAIN RULE" for the rules that Docker writes into built-in chains.
var dockerRules = regexp.MustCompile(`^(` + strings.Join([]string{
	`filter FORWARD -o br-\w+ (-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT|-j DOCKER)`,
	`filter FORWARD -i br-\w+ (! )?-o br-\w+ -j (ACCEPT|DROP)`,
	`nat POSTROUTING -s \S+ ! -o (br-\w+|docker\w+) -j (MASQUERADE|SNAT .*)`,
	`nat POSTROUTING -o br-\w+ -m addrtype --src-type LOCAL -j (MASQUERADE|SNAT .*)`,
	`nat POSTROUTING -s \S+/32 -d \S+/32 -p \w+ -m \w+ --dport \d+ -j MASQUERADE`,
	`raw PREROUTING -d \S+/32 ! -i \S+ (-p \w+ -m \w+ --dport \d+ )?-j DROP`,
}, "|") + `)$`)

// setsMark matches a rule that marks packets, as for policy routing through a VPN.
var setsMark = regexp.MustCompile(`-j (CONN)?MARK |\bmark set `)

// isUsersRule reports whether a rule comes from the user and affects packets. It excludes the rules of Docker and
// Stellar, and the auxiliary rules that ufw and firewalld generate.
func isUsersRule(c *Chain, r Rule) bool {
	switch {
	case r.verdict.kind == "" && !r.vmap:
		return setsMark.MatchString(r.Text)
	case strings.HasPrefix(r.verdict.target, "STELLAR"):
		return false
	case isUFWChain(c):
		return ufwAction(r) != ""
	case isFirewalldDispatch(c):
		return firewalldSourceZone(r) != ""
	case c.Table == firewalld || firewalldForwardChain.MatchString(c.Name):
		return firewalldRichChain.MatchString(c.Name)
	}
	return !dockerRules.MatchString(c.Table + " " + c.Name + " " + r.Text)
}

// update collects the changes that make one firewall rule cover the renumbered networks.
type update struct {
	chain   *Chain
	index   int
	clauses []clause // the clauses of all rules in the chain

	networks []string
	// exemptions lists the new subnets that the rule must exclude, as with "! -s SUBNET".
	exemptions []substitution
	// copies describes the rules to add. An outdated rule is fixed by adding copies of it that match the new addresses
	// or bridge. Each element holds the substitutions that produce one copy.
	copies [][]substitution
	// position is the index in the chain at which the new rules must be inserted.
	position int
	// mustPrecede means that the copies cannot be appended to the chain, because another rule could match their packets
	// first.
	mustPrecede bool
	// lastConflict is the index of the last rule that must stay above the inserted copies, or -1 if there is none.
	// noteConflicts computes it.
	lastConflict int
	// hasShadowedCopy means that the chain already has a version of the outdated rule for the new addresses, but too
	// far down. A rule above it matches the packets first.
	hasShadowedCopy bool
	// needsEdit means that no fix command can be generated, so the user must edit the rule by hand.
	needsEdit bool
}

func (u *update) addNetwork(name string) {
	if !slices.Contains(u.networks, name) {
		u.networks = append(u.networks, name)
	}
}

// addExemptions finds the negated matches that renumbering breaks, and records the new subnets in u.exemptions.
//
// For example, "! -s 172.16.0.0/12 -j DROP" spares the networks in that range. If a network moves to 10.1.0.0/24, the
// rule starts to drop its packets. So 10.1.0.0/24 must be exempted too.
func (u *update) addExemptions(own clause, changes []Renumbering) {
	for _, s := range sides {
		for _, change := range changes {
			if !own.exemptsOnlyOld(s, change) {
				continue
			}
			exemption := substitution{side: s, change: change, address: change.New.Subnet}
			newPackets := own.restrictedTo(exemption)
			decidedEarlier := slices.ContainsFunc(u.clauses, func(other clause) bool {
				return other.index < own.index && other.isFinal() && other.subsumes(newPackets)
			})
			if decidedEarlier {
				continue
			}
			u.addNetwork(change.Network)
			u.exemptions = append(u.exemptions, exemption)
			u.needsEdit = u.needsEdit || !own.excludes(s.address, change.Old.Subnet)
		}
	}
}

// addCopies works out which rules must be added so that the clause `own` also covers the new addresses. It records them
// in u.copies. For example, "-s OLD_SUBNET -j ACCEPT" needs the copy "-s NEW_SUBNET -j ACCEPT".
//
// Each combination of source and destination needs its own copy, unless the chain already has an equivalent rule.
func (u *update) addCopies(own clause, changes []Renumbering) {
	for _, source := range own.alternatives(sides[0], changes) {
		for _, destination := range own.alternatives(sides[1], changes) {
			substitutions := slices.Concat(source, destination)
			if len(substitutions) == 0 || u.hasEquivalent(own, own.with(substitutions)) {
				continue
			}
			for _, s := range substitutions {
				u.addNetwork(s.change.Network)
				u.needsEdit = u.needsEdit || s.isGuess
			}
			u.copies = append(u.copies, substitutions)
			u.noteConflicts(own.with(substitutions))
		}
	}
}

// noteConflicts determines how high in the chain a new rule may be inserted. `copied` is the new rule: the outdated
// rule, rewritten for the new addresses.
//
// A rule above the outdated rule is a conflict if it partly overlaps the new rule and has a different effect. The new
// rule must stay below all conflicts, so noteConflicts stores the index of the last one in u.lastConflict.
func (u *update) noteConflicts(copied clause) {
	for _, other := range u.clauses {
		isEarlier := other.index < u.index && isUsersRule(u.chain, u.chain.Rules[other.index])
		// Ignore a rule that matches all of the copy's packets. The copy will be inserted above such a rule.
		takesSome := other.intersects(copied) && !other.subsumes(copied)
		if isEarlier && takesSome && !other.hasEffectOf(copied) {
			u.lastConflict = max(u.lastConflict, other.index)
		}
	}
}

// hasEquivalent reports whether the chain already treats a network's new addresses like its old ones. `original` is an
// existing clause for the old addresses, and `wanted` is the same clause for the new addresses.
//
// If the result is false, `wanted` must be added to the chain. The search also reveals where to add it, so
// hasEquivalent updates u.position, u.mustPrecede and u.hasShadowedCopy as a side effect.
func (u *update) hasEquivalent(original, wanted clause) bool {
	// contested becomes true when the loop finds a conflict below the original rule. A conflict is a rule that overlaps
	// `wanted` but has a different effect.
	contested := false
	for i, other := range u.clauses {
		sameEffect := other.hasEffectOf(wanted)
		decidesEarlier := other.index < original.index && other.isFinal()
		switch {
		case decidesEarlier && other.subsumes(original) && other.subsumes(wanted):
			return true // An earlier rule gives the old and the new addresses the same verdict.
		case sameEffect && other.subsumes(wanted):
			// `other` covers the new addresses and has the right effect. It normally counts as equivalent only if no
			// conflict precedes it, because a conflicting rule could, for example, accept packets that should be
			// denied. An allow rule with explicit addresses counts even after a conflict.
			isCopiedAllowRule := other.namesAddress() && !wanted.denies()
			if !contested || isCopiedAllowRule {
				return true
			}
			u.hasShadowedCopy = u.hasShadowedCopy || other.namesAddress()
		case sameEffect:
		case other.isFinal() && other.subsumes(wanted):
			u.position, u.mustPrecede = min(u.position, other.index), true
			isCopy := func(later clause) bool {
				return later.hasEffectOf(wanted) && later.namesAddress() && later.subsumes(wanted)
			}
			u.hasShadowedCopy = u.hasShadowedCopy || slices.ContainsFunc(u.clauses[i:], isCopy)
			return false
		case other.index > original.index && other.verdict.kind != "":
			contested = contested || other.intersects(wanted)
			// The new rule cannot simply be appended if a later rule conflicts with it. The same holds if `other`
			// overlaps `original`: both will be duplicated for the new addresses, and the duplicates must keep the same
			// order.
			u.mustPrecede = u.mustPrecede || contested || other.intersects(original)
		}
	}
	return false
}
