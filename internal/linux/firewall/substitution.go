package firewall

import (
	"net/netip"
	"slices"
)

// side holds the nftables match keys and the iptables options that refer to one side of a packet: its source or its
// destination.
type side struct {
	address, link                          string
	addressOption, rangeOption, linkOption string
}

var sides = [2]side{
	{address: "ip saddr", link: "iifname", addressOption: "-s", rangeOption: "--src-range", linkOption: "-i"},
	{address: "ip daddr", link: "oifname", addressOption: "-d", rangeOption: "--dst-range", linkOption: "-o"},
}

// dockerRange is the address range that users commonly write into a rule to match all Docker containers.
var dockerRange = value{block: netip.MustParsePrefix("172.16.0.0/12")}

// substitution describes how to rewrite the source or the destination of a rule so that it matches a renumbered
// network.
type substitution struct {
	side   side
	change Renumbering
	// address and bridge are the new values for the rule's address match and interface match. A zero value leaves the
	// corresponding match unchanged.
	address netip.Prefix
	bridge  string
	// isGuess means that the rewritten rule would not be equivalent to the original, for example because the original
	// names a single container.
	isGuess bool
}

// concerns reports whether the addresses in m overlap the network's old subnet. If other networks share that subnet, m
// must cover the whole subnet.
func (r Renumbering) concerns(m match) bool {
	old := value{block: r.Old.Subnet}
	if r.OldIsShared {
		return m.contains(old)
	}
	return m.contains(old) || m.overlaps(old)
}

// alternatives lists the ways to rewrite one side of the clause. s selects the side: source or destination.
//
// The result has one element for each renumbering that requires a rewrite. If the unchanged side can still match
// packets afterwards, the result ends with a nil element, which means "no rewrite".
func (c clause) alternatives(s side, changes []Renumbering) (alternatives [][]substitution) {
	stillMatches := true
	for _, change := range changes {
		if substituted, needed := c.substitute(s, change); needed {
			alternatives = append(alternatives, []substitution{substituted})
			// A clause limited to the old subnet or bridge will never match again, so it must be rewritten.
			stillMatches = stillMatches && !c.isConfinedTo(s, change.Old)
		}
	}
	if stillMatches {
		alternatives = append(alternatives, nil)
	}
	return alternatives
}

// substitute works out which address or bridge name the clause needs in order to keep matching a renumbered network. It
// looks only at the side s, which is the source or the destination. The second result is false if there is nothing to
// rewrite, because the side never matched the old network or already matches the new one.
func (c clause) substitute(s side, change Renumbering) (result substitution, needed bool) {
	result = substitution{side: s, change: change}
	if !c.admitsBridge(s, change.Old.Bridge) {
		return result, false
	}
	if !c.admitsBridge(s, change.New.Bridge) && !c.excludesBridge(s, change.New.Bridge) {
		result.bridge = change.New.Bridge
	}
	newSubnet := value{block: change.New.Subnet}
	for _, m := range c.matches {
		switch {
		case m.key != s.address:
		case m.negate:
			// A negated match such as "! -s OLD_SUBNET" is copied unchanged. The rule for the new bridge would
			// therefore fail to exclude the new subnet.
			losesExemption := result.bridge != "" && change.concerns(m)
			result.isGuess = result.isGuess || losesExemption
		case !change.concerns(m):
			return result, false
		case m.contains(newSubnet):
		case m.contains(value{block: change.Old.Subnet}):
			result.address = change.New.Subnet
		case m.namesOnlyGateway(change.Old) && change.New.Gateway.IsValid():
			result.address = single(change.New.Gateway)
		default:
			result.address, result.isGuess = change.New.Subnet, true
		}
	}
	return result, result.address.IsValid() || result.bridge != ""
}

// namesOnlyGateway reports whether m lists no address of s.Subnet except the gateway.
func (m match) namesOnlyGateway(s Segment) bool {
	subnet, gateway := value{block: s.Subnet}, value{lo: s.Gateway, hi: s.Gateway}
	return !slices.ContainsFunc(m.values, func(v value) bool { return v.overlaps(subnet) && !gateway.contains(v) })
}

// admitsBridge reports whether the bridge satisfies all of the clause's interface conditions on the given side.
func (c clause) admitsBridge(s side, bridge string) bool {
	return !slices.ContainsFunc(c.matches, func(m match) bool { return m.key == s.link && m.contains(value{word: bridge}) == m.negate })
}

// excludesBridge reports whether the clause excludes the bridge on the given side with a negated match, such as "! -i
// BRIDGE".
func (c clause) excludesBridge(s side, bridge string) bool {
	return slices.ContainsFunc(c.matches, func(m match) bool { return m.key == s.link && m.negate && m.contains(value{word: bridge}) })
}

// excludes reports whether the clause excludes the whole subnet with a negated match on the given key, such as "ip
// saddr != SUBNET".
func (c clause) excludes(key string, subnet netip.Prefix) bool {
	return slices.ContainsFunc(c.matches, func(m match) bool { return m.key == key && m.negate && m.contains(value{block: subnet}) })
}

// isConfinedTo reports whether the clause, on the given side, matches only packets of the segment's subnet or bridge.
func (c clause) isConfinedTo(s side, segment Segment) bool {
	inSubnet := match{key: s.address, values: []value{{block: segment.Subnet}}}
	onBridge := match{key: s.link, values: []value{{word: segment.Bridge}}}
	isDockerRange := value{block: segment.Subnet}.contains(dockerRange)
	confinedToSubnet := !isDockerRange && slices.ContainsFunc(c.matches, inSubnet.follows)
	return confinedToSubnet || slices.ContainsFunc(c.matches, onBridge.follows)
}

// exemptsOnlyOld reports whether renumbering breaks an exclusion in the clause. For example, "! -s OLD_SUBNET" does not
// exclude the new subnet. s selects the source or the destination.
func (c clause) exemptsOnlyOld(s side, change Renumbering) bool {
	newPackets := clause{matches: []match{
		{key: s.address, values: []value{{block: change.New.Subnet}}},
		{key: s.link, values: []value{{word: change.New.Bridge}}},
	}}
	if !c.intersects(newPackets) {
		return false
	}
	exemptsAddress := slices.ContainsFunc(c.matches, func(m match) bool { return m.key == s.address && m.negate && change.concerns(m) })
	return exemptsAddress || c.excludesBridge(s, change.Old.Bridge)
}

// with returns the clause with the substitutions applied.
func (c clause) with(substitutions []substitution) clause {
	c.matches = slices.Clone(c.matches)
	for _, s := range substitutions {
		for i, m := range c.matches {
			switch {
			case m.negate:
			case m.key == s.side.address && s.address.IsValid():
				c.matches[i].values = []value{{block: s.address}}
			case m.key == s.side.link && s.bridge != "":
				c.matches[i].values = []value{{word: s.bridge}}
			}
		}
	}
	return c
}

// restrictedTo returns a copy of the clause that additionally requires the packet's address to be in s.address.
func (c clause) restrictedTo(s substitution) clause {
	c.matches = append(slices.Clone(c.matches), match{key: s.side.address, values: []value{{block: s.address}}})
	return c
}
