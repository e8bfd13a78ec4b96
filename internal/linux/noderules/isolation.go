package noderules

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// isolateNetworks returns rules that drop traffic between networks unless a grant allows it. The rules also block
// outgoing connections from internal networks.
//
// Published ports and all node addresses are exempt, including a node's address in its own subnet. Relayed traffic is
// checked only by the nodes at both ends, because a relay may see just one direction of a connection.
func (b *builder) isolateNetworks() []rules.Rule {
	if !b.isolated {
		return nil
	}
	b.declareNetworks()
	list := oneRule("pass packets inside the default network", inside(b.defaultOnlyPrefix()), rules.Return())
	for _, m := range b.networkMatches() {
		list = append(list, rule("pass packets "+m.comment, m.comparison, m.search, rules.Return()))
	}
	list = append(list, rule("pass packets that involve no named network", notNamedNetwork(rules.Source), notNamedNetwork(rules.Destination), rules.Return()))
	if b.Tunnel != "" {
		list = append(list, b.passRelayed())
	}
	betweenContainers := slices.Concat(b.inCluster(rules.Source), b.inCluster(rules.Destination), b.notNode(rules.Source), b.notNode(rules.Destination))
	list = append(list,
		rule("pass connections to published ports", toPublishedPort(), rules.Return()),
		rule("pass multicast inside managed bridges", rules.Only(rules.IPv4), b.fromManagedBridge(), b.toManagedBridge(), b.notInCluster(rules.Destination), rules.Return()),
		rule("check the grants for packets between networks", betweenContainers, rules.Goto(b.grantChain())),
		rule("pass replies from internal networks", fromInternal(), reply(), rules.Return()),
		rule("drop requests that leave an internal network", fromInternal(), deny()))
	return oneRule("isolate the networks from each other", rules.Jump(b.ip.chain(layout.Isolation, list...)))
}

func notNamedNetwork(addr rules.Value) rules.Expr { return rules.NotIn(namedSet, addr) }
func fromInternal() rules.Expr                    { return rules.In(internalSet, rules.Source) }

// networkMatch matches packets between two addresses of one named network. It is split into a cheap
// comparison and a search in a set, so that a rule can put further conditions between the two.
type networkMatch struct {
	comment            string
	comparison, search rules.Expr
}

// networkMatches returns conditions that match packets whose source and destination are in the same named network.
//
// Each condition covers all networks of one prefix length with a single hash lookup. The length that is most common
// among this node's networks comes first.
//
// A hash lookup cannot match traffic between two different prefixes of one network. If any network has several
// prefixes, a final condition therefore searches the interval set withinSet. It is omitted otherwise, because it is
// three times slower than a hash lookup.
func (b *builder) networkMatches() (matches []networkMatch) {
	byLength, local := map[int][]netip.Prefix{}, map[int]int{}
	for _, w := range b.Networks.Named {
		bits := w.Prefix.Bits()
		byLength[bits] = append(byLength[bits], w.Prefix)
		if w.Subnet.IsValid() {
			local[bits]++
		}
	}
	for _, bits := range slices.SortedFunc(maps.Keys(byLength), func(x, y int) int { return cmp.Or(local[y]-local[x], x-y) }) {
		matches = append(matches, networkMatch{
			comment:    fmt.Sprintf("inside a network of size /%d", bits),
			comparison: inside(supernet(byLength[bits]...)),
			search:     rules.In(prefixSet, rules.Source.First(bits), rules.Destination.Last(bits)),
		})
	}
	if slices.ContainsFunc(b.Networks.Named, func(w Network) bool { return len(w.Prefixes) > 1 }) {
		matches = append(matches, networkMatch{comment: "inside a network with several prefixes", search: rules.In(withinSet, rules.Source, rules.Destination)})
	}
	return matches
}

// grantChain declares a chain that allows traffic between networks only if the client has a grant to reach the server.
// Every packet is checked, so revoking a grant cuts off open connections in both directions.
//
// A new TCP connection must begin with a SYN. Otherwise, if a conntrack entry were lost, the server's next packet could
// be accepted as a new connection in the opposite direction.
func (b *builder) grantChain() string {
	b.declareGrants()
	const fin, syn, rst, ack = 1, 2, 4, 16
	list := oneRule("drop new TCP connections that do not begin with a SYN", rules.IsTCP(), rules.ConnState.Has(rules.StateNew), rules.TCPFlags.And([]byte{fin | syn | rst | ack}, nil).Not(syn), deny())
	passGranted := func(comment string, direction rules.Expr, client, server, port rules.Value) {
		list = append(list,
			rule(comment, direction, rules.In(grantSet, client, server, rules.RangeProtocol, port), rules.Return()),
			rule(comment+", client in default", direction, notNamedNetwork(client), rules.In(fromDefaultSet, server, rules.RangeProtocol, port), rules.Return()),
			rule(comment+", server in default", direction, notNamedNetwork(server), rules.In(toDefaultSet, client, rules.RangeProtocol, port), rules.Return()))
	}
	passGranted("pass granted requests", request(), rules.Source, rules.Destination, rules.DestPort)
	passGranted("pass granted replies", reply(), rules.Destination, rules.Source, rules.SourcePort)
	icmpError := slices.Concat(rules.IsICMP(), rules.ConnState.Has(rules.StateRelated))
	return b.ip.chain("between", append(list,
		rule("pass ICMP errors between networks with a grant", icmpError, rules.In(joinedSet, rules.Source, rules.Destination), rules.Return()),
		rule("pass ICMP errors from the default network", icmpError, notNamedNetwork(rules.Source), rules.In(joinedDefaultSet, rules.Destination), rules.Return()),
		rule("pass ICMP errors to the default network", icmpError, notNamedNetwork(rules.Destination), rules.In(joinedDefaultSet, rules.Source), rules.Return()),
		rule("drop packets without a grant", deny()))...)
}
