package firewall

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// dockerTable is the table of Docker's nftables backend.
const dockerTable = "docker-bridges"

// DockerBridge is the bridge of a Docker network for which dockerd writes firewall rules.
type DockerBridge struct {
	Network string // Docker's name of the network
	Name    string // the interface
	// Masqueraded is the subnet that dockerd masquerades. It is zero for an internal or a routed network.
	Masqueraded netip.Prefix
}

// DockerFilters reports whether forwarded packets meet Docker's rules for the bridge. It knows the iptables rules of
// Docker 20 to 29, and the nftables backend.
func (r Ruleset) DockerFilters(b DockerBridge) bool {
	return slices.ContainsFunc(r.reachable("forward"), func(c *Chain) bool {
		if c.Table == dockerTable {
			return c.Name == "filter-forward-in__"+b.Name && len(c.Rules) > 0
		}
		return isDockersChain(c) && c.namesInterface(b.Name)
	})
}

// Masquerades reports whether a rule translates the source of the bridge's packets to the outside. A rule of the user
// counts too, because some users replace Docker's rule to choose another source address.
func (r Ruleset) Masquerades(b DockerBridge, uplink string, outside netip.Addr) bool {
	hasOwnRule := slices.ContainsFunc(r.reachable("postrouting"), func(c *Chain) bool {
		isDockersTable := c.Table == "nat" || c.Table == dockerTable
		return isDockersTable && c.namesInterface(b.Name)
	})
	packet := Packet{In: b.Name, Out: uplink, Src: b.Masqueraded.Addr().Next(), Dst: outside}
	return hasOwnRule || slices.ContainsFunc(r.Rewrites(packet), func(w Rewrite) bool { return w.Certain })
}

// isDockersChain reports whether dockerd writes the rules of an iptables chain.
func isDockersChain(c *Chain) bool {
	return strings.HasPrefix(c.Name, "DOCKER") && c.Name != "DOCKER-USER"
}

// reachable returns the base chains of an IPv4 hook, and all chains to which they lead.
func (r Ruleset) reachable(hook string) []*Chain {
	chains := r.at(Hook{Family: "ip", Name: hook}, Packet{})
	for i := 0; i < len(chains); i++ {
		for _, name := range chains[i].targets() {
			if target := r.chain(chains[i], name); target != nil && !slices.Contains(chains, target) {
				chains = append(chains, target)
			}
		}
	}
	return chains
}

// targets returns the names of the chains that the rules jump to, directly or through a verdict map.
func (c *Chain) targets() (names []string) {
	for _, clause := range clausesOf(c) {
		if clause.verdict.kind == "jump" || clause.verdict.kind == "goto" {
			names = append(names, clause.verdict.target)
		}
	}
	return names
}

// namesInterface reports whether a rule of the chain matches on exactly this interface.
func (c *Chain) namesInterface(name string) bool {
	names := func(m match) bool {
		isInterface := m.key == "iifname" || m.key == "oifname"
		return isInterface && slices.Contains(m.values, value{word: name})
	}
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return slices.ContainsFunc(r.matches, names) })
}

// firstFilteringDocker is the first major version of Docker whose own rules drop packets to unpublished ports. Earlier
// versions rely on the policy of FORWARD, which they set only when they enable IP forwarding.
const firstFilteringDocker = 28

// FixDockerRules returns the fix for a host on which Docker's own rules are gone. major is dockerd's major version, or 0 if
// that is not known.
func (r Ruleset) FixDockerRules(major int) cause.Fix {
	dropsByPolicy := slices.ContainsFunc(r.Chains, func(c *Chain) bool {
		return c.Family == "ip" && c.Table == "filter" && c.Name == "FORWARD" && c.Policy == "drop"
	})
	if major >= firstFilteringDocker || dropsByPolicy {
		return cause.FixDockerRestart()
	}
	return cause.FixDockerRestart().Then(cause.Fix{
		Text:   asRoot("iptables -P FORWARD DROP"),
		Caveat: cause.Caveat{Effect: "the policy closes unpublished ports, as Docker does at boot, but also stops what this host forwards as a router or for a VPN"},
	})
}
