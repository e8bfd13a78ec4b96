package noderules

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// chainServices holds the checks that protect the agent, the DNS server and the gateways of the managed bridges.
const chainServices = "services"

// jumpToServiceChecks puts the checks into a regular chain, and returns the rules that lead to that chain. Each rule
// compares one address or port. So the host's other packets, such as WireGuard's, pass no interface test and no set lookup.
func (b *builder) jumpToServiceChecks(checks ...[]rules.Rule) []rules.Rule {
	check := rules.Goto(b.ip.chain(chainServices, slices.Concat(checks...)...))
	list := oneRule("check packets to the gateway", toAddr(b.Gateway), check)
	if len(b.bridges) > 0 {
		list = append(list, rule("check packets to the gateways of managed bridges", rules.Only(rules.IPv4), nearby(rules.Destination, b.pools()...), check))
	}
	for _, port := range b.servicePorts() {
		list = append(list, rule(fmt.Sprint("check packets to port ", port), rules.DestPort.Is(bigEndian(port)...), check))
	}
	return list
}

// servicePorts returns the sorted ports that the checks protect at addresses other than the gateways.
func (n Node) servicePorts() []uint16 {
	ports := []uint16{dnsPort}
	if n.hasInternalNetwork() {
		ports = append(ports, dnsOverTLSPort)
	}
	if n.ProbePort != 0 {
		ports = append(ports, n.ProbePort)
	}
	for _, agent := range n.AgentPorts {
		ports = append(ports, agent.Port())
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
