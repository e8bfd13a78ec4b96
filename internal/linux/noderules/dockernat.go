package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

const (
	toDockerMap = "to-docker" // Maps each lease to Docker's address.
	toLeaseMap  = "to-lease"  // Maps Docker's address to the lease.

	// These sets repeat the keys of the two maps, because old kernels cannot test whether a map has a key.
	leaseSet, dockerAddrSet = "leases", "translated"
)

// leases returns the entries of Docker.Leases that belong to a bridge in b.bridges. The other entries are omitted,
// because the ruleset has no isolation rules for their networks.
func (b *builder) leases() []Lease {
	return slices.DeleteFunc(slices.Clone(b.Docker.Leases), func(l Lease) bool {
		return !slices.ContainsFunc(b.bridges, func(bridge DockerBridge) bool { return bridge.Prefixes[0].Contains(l.Addr) })
	})
}

// bridgeNetworks returns the network prefix of each bridge in b.bridges. The prefix covers the containers' Stellar
// addresses as well as their Docker-assigned addresses.
func (b *builder) bridgeNetworks() (prefixes []netip.Prefix) {
	for _, bridge := range b.bridges {
		prefixes = append(prefixes, bridge.Prefixes[0])
	}
	return prefixes
}

// addressMap declares a map from address to address, and a set with the map's keys. It returns a function that adds an entry to both.
func (t *table) addressMap(name, keySet string) (add func(from, to netip.Addr)) {
	addr := []rules.Type{rules.IPv4Addr}
	entries, keys := t.set(rules.Set{Name: name, Key: addr, Value: addr}), t.set(rules.Set{Name: keySet, Key: addr})
	return func(from, to netip.Addr) {
		key := string(from.AsSlice())
		entries[key], keys[key] = string(to.AsSlice()), ""
	}
}

// translateLeases returns DNAT rules that make Docker containers reachable at their Stellar addresses. The rules
// replace the destination Lease.Addr with the same container's Lease.DockerAddr.
func (b *builder) translateLeases() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	add := b.ip.addressMap(toDockerMap, leaseSet)
	for _, l := range b.leases() {
		add(l.Addr, l.DockerAddr)
	}
	return oneRule("translate packets to leases", nearby(rules.Destination, b.bridgeNetworks()...), rules.In(leaseSet, rules.Destination), b.ip.jumpIPv4("lease-nat",
		rule("label connections to leases", rules.SetLabel(layout.LeaseLabel)),
		rule("translate the lease to Docker's address", rules.SendToMapped(toDockerMap, rules.Destination))))
}

// translateDockerSources returns the SNAT rules for managed bridges. When a Docker container connects to the cluster,
// the rules replace its Docker-assigned source address with its Stellar address.
//
// If a connection inside the cluster needs no translation, the rules explicitly keep its source. Docker would otherwise
// masquerade it, because Docker's rule covers every source in the network's prefix.
func (b *builder) translateDockerSources() []rules.Rule {
	if len(b.bridges) == 0 {
		return nil
	}
	add := b.ip.addressMap(toLeaseMap, dockerAddrSet)
	for _, l := range b.leases() {
		add(l.DockerAddr, l.Addr)
	}
	ownsLease := slices.Concat(rules.In(dockerAddrSet, rules.Source), rules.LacksMarkBit(layout.ReassignedMark))
	list := []rules.Rule{
		rule("skip packets outside the managed networks", rules.Source.Outside(supernet(b.bridgeNetworks()...)), rules.Destination.Outside(supernet(b.bridgeNetworks()...)), outLacksManagedPrefix(), rules.Return()),
		rule("skip connections to published ports", translatedToPort(), rules.Return()),
		b.masqueradeWithoutRouteBack(),
		rule("keep the source of packets to Docker's addresses", rules.ConnStatus.Lacks(rules.StatusTranslated), rules.In(bridgeSet, rules.OutName), rules.KeepSource()),
		rule("leave packets out of the cluster to Docker's masquerading", rules.Destination.Outside(b.Range), b.notInCluster(rules.Destination), rules.Return()),
		rule("translate the source of containers with a lease", ownsLease, b.ip.jumpIPv4("lease-source",
			rule("label connections from leases", rules.SetLabel(layout.FromLeaseLabel)),
			rule("translate Docker's address to the lease", rules.SendAsMapped(toLeaseMap, rules.Source)))),
	}
	for _, bridge := range b.bridges {
		list = append(list, rule("keep other sources in the network of "+bridge.Name, rules.Source.Within(bridge.Prefixes[0]), rules.KeepSource()))
	}
	return oneRule("translate the sources on managed bridges", b.ip.jumpIPv4("docker-sources", list...))
}

// masqueradeWithoutRouteBack returns a rule that masquerades traffic from other networks to containers that have
// Lease.NoDefaultRoute set. Such a container can reply only within its own network, so the traffic must appear to come
// from the bridge's gateway.
func (b *builder) masqueradeWithoutRouteBack() rules.Rule {
	var containers []netip.Addr
	for _, l := range b.leases() {
		if l.NoDefaultRoute {
			containers = append(containers, l.DockerAddr)
		}
	}
	var list []rules.Rule
	for _, bridge := range b.bridges {
		var otherSource rules.Expr
		for _, p := range bridge.Prefixes {
			otherSource = append(otherSource, rules.Source.Outside(p)...)
		}
		list = append(list, rule("masquerade packets from other networks to "+bridge.Name, otherSource, out(bridge.Name), rules.Masquerade()))
	}
	return rule("masquerade packets to containers whose default route leads elsewhere", rules.In(b.ip.addressSet("side", containers), rules.Destination), b.ip.jumpIPv4("no-route-back", list...))
}
