package noderules

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// A shortcut accepts a common kind of packet early in the chain "forward". It must match only packets that all later
// checks would let pass, so that a ruleset without shortcuts allows exactly the same connections.

const (
	// shortcutPrefix begins the comment of each shortcut in the chain "forward".
	shortcutPrefix = "shortcut: "
	// maxComparisons is the maximum number of prefixes to compare one by one. With more prefixes, a set lookup is
	// faster.
	maxComparisons = 8

	// bridgeChainMap maps the network of each managed bridge to the chain with that bridge's shortcuts.
	bridgeChainMap = "bridge-chains"
)

// acceptUnrelated returns a rule that accepts packets early if they involve none of Stellar's addresses or interfaces.
// With br_netfilter, this includes all traffic within Docker networks that Stellar does not manage.
func (b *builder) acceptUnrelated() []rules.Rule {
	related := slices.Concat(b.clusterPrefixes(), b.TunnelTo)
	if b.Ingress != nil {
		related = append(related, b.Ingress.Remote...)
	}
	if b.Docker != nil {
		related = append(related, b.Docker.NoGuests...)
	}
	related = Outermost(related)
	if !b.shortcuts || len(related) > maxComparisons {
		return nil
	}
	var otherAddresses rules.Expr
	for _, p := range related {
		otherAddresses = slices.Concat(otherAddresses, rules.Source.Outside(p), rules.Destination.Outside(p))
	}
	return oneRule(shortcutPrefix+"accept packets that do not involve Stellar", otherAddresses, notFromContainers(), notToContainers(),
		rules.ForIPv4(slices.Concat(inLacksManagedPrefix(), outLacksManagedPrefix())), rules.Accept())
}

// acceptInsideNetworks accepts packets between two containers of one network.
func (b *builder) acceptInsideNetworks() (list []rules.Rule) {
	if !b.shortcuts {
		return nil
	}
	sent, received := fromContainers(), slices.Concat(toContainers(), b.fromMember())
	if len(b.bridges) > 0 {
		sent = slices.Concat(sent, rules.ForIPv4(outLacksManagedPrefix()))
	}
	if b.Docker != nil {
		received = slices.Concat(received, rules.ForIPv4(b.notFromDocker()))
	}
	for _, m := range b.localNetworkMatches() {
		list = append(list,
			rule(shortcutPrefix+"accept packets sent "+m.comment, m.comparison, sent, m.search, rules.Accept()),
			rule(shortcutPrefix+"accept packets received "+m.comment, m.comparison, received, m.search, rules.Accept()))
	}
	list = append(list, b.acceptOnBridges()...)
	// Unlike named networks, the default network contains the addresses of other nodes and of WireGuard clients. So
	// outgoing packets must still pass the checks that protect those.
	sentInDefault := b.ip.chain("sent-in-default", slices.Concat(
		oneRule("accept packets to containers", toContainers(), rules.Accept()),
		b.limitDestinations(),
		oneRule("keep containers from other nodes' agents", rules.Goto(b.otherAgentsChain())))...)
	return append(list,
		rule(shortcutPrefix+"check only the destination of packets sent inside the default network", inside(b.defaultOnlyPrefix()), sent, rules.Goto(sentInDefault)),
		rule(shortcutPrefix+"accept packets received inside the default network", inside(b.defaultOnlyPrefix()), received, rules.Accept()))
}

// localNetworkMatches returns conditions that match traffic within one named network. Only networks with a subnet on
// this node need a condition. If there are too many to compare one by one, it returns set lookups that cover all named
// networks.
func (b *builder) localNetworkMatches() (matches []networkMatch) {
	var local []netip.Prefix
	bridged := b.bridgeNetworks() // acceptOnBridges covers the usual packets of these networks.
	for _, w := range b.Networks.Named {
		if w.Subnet.IsValid() && !slices.Contains(bridged, w.Prefix) {
			local = append(local, w.Prefix)
		}
	}
	if len(local) > maxComparisons {
		return b.networkMatches()
	}
	for _, p := range local {
		matches = append(matches, networkMatch{comment: "inside " + p.String(), comparison: inside(p)})
	}
	return matches
}

// acceptOnBridges returns the shortcuts for the managed bridges. A packet inside a bridge's Stellar network finds that
// bridge's chain in a verdict map, so the number of rules depends only on the number of different prefix lengths.
func (b *builder) acceptOnBridges() (list []rules.Rule) {
	if len(b.bridges) == 0 {
		return nil
	}
	chains := b.ip.set(rules.Set{Name: bridgeChainMap, Key: []rules.Type{rules.IPv4Addr, rules.IPv4Addr}, Value: []rules.Type{rules.ChainName}})
	byLength := map[int][]netip.Prefix{}
	for _, bridge := range b.bridges {
		p := bridge.Prefixes[0]
		chains[prefixKey(p)] = b.insideBridgeChain(bridge)
		byLength[p.Bits()] = append(byLength[p.Bits()], p)
	}
	for _, bits := range slices.Sorted(maps.Keys(byLength)) {
		comment := fmt.Sprintf("%scheck packets inside a managed network of size /%d", shortcutPrefix, bits)
		toChain := rules.JumpByMap(bridgeChainMap, rules.Source.First(bits), rules.Destination.Last(bits))
		list = append(list, rule(comment, inside(supernet(byLength[bits]...)), toChain))
	}
	return list
}

// insideBridgeChain declares the chain for the packets whose source and destination are in a managed bridge's Stellar
// network, and returns its name.
//
// That network extends beyond the bridge, for example to other nodes, so the host routes some of these packets. The
// chain sets layout.ApprovedMark on them, because they skip checkDockerBridges, which normally sets it.
func (b *builder) insideBridgeChain(bridge DockerBridge) string {
	fromBridge := slices.Concat(rules.Source.Within(bridge.Pool), in(bridge.Name))
	toBridge := slices.Concat(rules.Destination.Within(bridge.Pool), out(bridge.Name))
	return b.ip.ipv4Chain("inside-"+bridge.Name,
		rule("accept and mark packets from the bridge to the rest of its network", rules.Destination.Outside(bridge.Pool), fromBridge, notOut(bridge.Name), b.isBridgeOrUplink(rules.OutName), approve(), rules.Accept()),
		rule("accept and mark packets from the rest of the network to the bridge", rules.Source.Outside(bridge.Pool), toBridge, inLacksManagedPrefix(), b.isBridgeOrUplink(rules.InName), b.fromMember(), approve(), rules.Accept()),
		rule("accept packets that stay on the bridge", fromBridge, toBridge, rules.Accept()))
}
