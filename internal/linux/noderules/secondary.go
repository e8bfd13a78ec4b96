package noderules

import (
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// A secondary endpoint belongs to a container whose way out is another program's interface, such as Docker's. The host's
// firewall and that program decide what the container reaches there. Stellar's interface must not offer a way around
// them, so it leads only to containers, to the DNS server and to the metrics.

// secondarySet holds the addresses of the secondary endpoints. The source filter ensures that no endpoint uses another address.
const secondarySet = "secondary"

func (b *builder) fromSecondary() rules.Expr {
	keys := b.ip.set(rules.Set{Name: secondarySet, Key: []rules.Type{rules.IPv4Addr}})
	if len(keys) == 0 {
		for _, e := range b.Endpoints {
			if e.Secondary {
				keys[e.secondaryKey()] = ""
			}
		}
	}
	return rules.In(secondarySet, rules.Source)
}

func (e Endpoint) secondaryKey() string { return string(e.Addr.AsSlice()) }

// protectPortsFromSecondaries keeps secondary endpoints from the host's published and forwarded ports. It precedes the
// shortcuts, which see only the translated destination.
func (b *builder) protectPortsFromSecondaries() []rules.Rule {
	toPort := translated()
	if len(b.bridges) > 0 {
		toPort = translatedToPort()
	}
	return oneRule("drop secondary endpoints' requests to the host's ports", toPort, request(), b.fromSecondary(), deny())
}

// confineSecondaries keeps secondary endpoints from everything outside the cluster. protectOtherHosts keeps them from the
// other nodes. DNS queries pass, because dnsrelay.Failover sends them upstream this way while Stellar's server is down.
func (b *builder) confineSecondaries() []rules.Rule {
	return oneRule("check packets from secondary endpoints", b.fromSecondary(), rules.Jump(b.ip.chain("from-secondary",
		rule("pass replies", reply(), rules.Return()),
		rule("pass DNS queries", rules.DestPort.Is(bigEndian(dnsPort)...), rules.Return()),
		rule("drop requests that leave the cluster", notToContainers(), b.notInCluster(rules.Destination), deny()))))
}

// protectHostFromSecondaries keeps secondary endpoints from the host's programs.
func (b *builder) protectHostFromSecondaries() []rules.Rule {
	list := slices.Concat(oneRule("pass replies", reply(), rules.Return()), b.passMetrics())
	for _, port := range b.dnsInputPorts() {
		for _, protocol := range udpAndTCP {
			list = append(list, rule("pass queries to the node's DNS server", toAddr(b.Gateway), toPort(protocol, port), rules.Return()))
		}
	}
	chain := b.ip.chain("secondary-to-host", append(list, rule("drop other requests to the host", deny()))...)
	return oneRule("check packets from secondary endpoints", nearby(rules.Source, b.clusterPrefixes()...), b.fromSecondary(), rules.Jump(chain))
}

// passMetrics returns a rule that passes the packets to Host.Metrics.
func (b *builder) passMetrics() []rules.Rule {
	if !b.Metrics.IsValid() {
		return nil
	}
	return oneRule("pass packets to the metrics", literal(rules.Destination, single(b.Metrics.Addr().Unmap())), toPort(unix.IPPROTO_TCP, b.Metrics.Port()), rules.Return())
}
