package zone

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// This file collects the claims on a name for the rule in meaning.go. All methods of Zone here need the zone locked.

// usualClaims is the number of claims on one name for which a query has room on its stack.
const usualClaims = 4

type claimBuffer [usualClaims]Claim

// meaningOf returns what a fully qualified name means to a client. The result refers to the buffer.
func (z *Zone) meaningOf(full string, v *view, buffer *claimBuffer) Meaning {
	m := decide(v.sender, z.appendClaims(buffer[:0], full, v), z.splits)
	m.Name, m.Network = splitHostName(full)
	return m
}

// appendClaims appends the claims on a fully qualified name that may count for a client.
func (z *Zone) appendClaims(claims []Claim, full string, v *view) []Claim {
	short, network := splitHostName(full)
	var buffer [usualClaims]netip.Addr
	addrs := z.names.appendHosts(buffer[:0], full)
	claims = slices.Grow(claims, len(addrs))
	// A project that is named like the client's may be unrelated. The name does not lead there if the client's own
	// project has it in any network.
	hasProjectName := false
	for _, a := range addrs {
		h := z.hosts.get(a)
		claim := z.claimOf(&h)
		claim.Addr, claim.presence, claim.isAlias = a, running, h.hasAlias(short)
		claims = append(claims, claim)
		hasProjectName = hasProjectName || h.Project != "" && h.Project == v.sender.project
	}
	for _, index := range [...]heldNames{z.unattached.names, z.containers.names, z.departed} {
		for _, held := range index[short] {
			isOfProject := hasProjectName && held.claim.Owner.Project == v.sender.project
			isElsewhere := held.network != network
			if (!isElsewhere || isOfProject || v.sharesDockerNetwork(held)) && z.stillHolds(held) {
				claims = append(claims, z.claimFor(held, isElsewhere))
			}
		}
	}
	if v.docker != nil {
		for _, held := range z.containers.names[v.docker.Links[short]] {
			if v.sharesDockerNetwork(held) {
				claims = append(claims, z.claimFor(held, true))
			}
		}
	}
	if z.isPlacedIn(short, network, v) {
		c := v.sender
		owner := ipam.NameOwner{Node: z.nodeName(c.node), Project: c.project, Service: short, Namespace: c.namespace}
		claims = append(claims, Claim{Owner: owner, Node: c.node, presence: expected})
	}
	return claims
}

// claimOf returns the claim of a host's container, as if that container were stopped.
func (z *Zone) claimOf(h *Host) Claim {
	claim := z.owners().claimOf(h)
	claim.isDead = z.states[h.Node].Dead
	return claim
}

func (o Owners) claimOf(h *Host) Claim {
	claim := Claim{Owner: o.Of(h), Node: h.Node, Container: h.containerID(), presence: stopped, isDocker: h.IsDocker()}
	claim.Owner.Namespace = h.Namespace()
	return claim
}

// MeaningAmong returns what a name means to the host of a node, or to a laptop if node is empty. The hosts are the running
// containers that have the name in one network.
func (o Owners) MeaningAmong(hosts []Host, name string, node ipam.NodeID) Meaning {
	claims := make([]Claim, len(hosts))
	for i := range hosts {
		claims[i] = o.claimOf(&hosts[i])
		claims[i].Addr, claims[i].presence, claims[i].isAlias = hosts[i].Addr, running, hosts[i].hasAlias(name)
	}
	return decide(client{node: node}, claims, o.Splits)
}

// claimFor returns the claim for a held name. isElsewhere means that the name is held in another network.
func (z *Zone) claimFor(held heldName, isElsewhere bool) Claim {
	claim := *held.claim
	claim.Owner.Node, claim.isAlias = z.nodeName(claim.Node), held.isAlias
	if isElsewhere {
		claim.presence = expected
	}
	return claim
}

func (z *Zone) nodeName(id ipam.NodeID) string { return machineNames(z.machines).NodeName(id) }

// hasAlias reports whether the user has given the container a name as an alias.
func (h *Host) hasAlias(name string) bool {
	for alias := range strings.SplitSeq(h.OwnAliases, ",") {
		if alias == name {
			return true
		}
	}
	return slices.Contains(h.Aliases, name) && name != h.ComposeService
}

// PlacedServices lists the services, running or not, of the compose projects that span several machines. The outer key
// is the project, and the inner key is the service's name in lower case. The value is true if the service is assigned
// only to other nodes.
type PlacedServices map[string]map[string]bool

func (p PlacedServices) has(project, service string) bool {
	_, found := p[project][service]
	return found
}

// isPlaced reports whether the client's project spans several machines, and has recorded a service.
func (z *Zone) isPlaced(service string, c client) bool {
	if !z.placed.has(c.project, service) {
		return false
	}
	own := project.Identity{Node: c.node, Project: c.project}
	return slices.ContainsFunc(z.splits[c.project], func(member ipam.NodeID) bool {
		return z.splits.InOneProject(own, project.Identity{Node: member, Project: c.project})
	})
}

// isPlacedIn is isPlaced for one network. The record has no networks, so a service counts in the client's first network,
// which its resolver appends to a short name. A Docker container's resolver appends none.
func (z *Zone) isPlacedIn(service, network string, v *view) bool {
	isFirst := len(v.networks) > 0 && v.networks[0] == network
	asksForNetwork := v.namesNetwork && v.docker != nil
	return isFirst && !asksForNetwork && z.isPlaced(service, v.sender)
}
