package zone

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// This file has the rule for names. In the client's containerd namespace, a name means the owner in the client's compose
// project, else the one on its machine, else the only one in the cluster. Two owners at one distance give no address.

// client holds what the rule needs to know about the sender of a query.
type client struct {
	node      ipam.NodeID // empty for a laptop
	namespace string      // empty for a host and a laptop, which see all namespaces
	project   string
}

// presence says in which state the container behind a Claim is.
type presence uint8

const (
	running presence = iota
	stopped
	// expected stands for a container that is starting, is being recreated, is only recorded for its project, or is in
	// another network. Such a claim keeps the name from owners that are further away, but collides with no container.
	expected
)

// Claim says that a container has a name in a network.
type Claim struct {
	Owner     ipam.NameOwner // its Namespace is that of Host.Namespace
	Node      ipam.NodeID
	Container string     // the ID; empty for a recorded service
	Addr      netip.Addr // the address of its lease, if it has one

	presence presence
	isAlias  bool // the user has given the container this name as an alias
	isDead   bool // the container's machine is dead
	isDocker bool
}

// scope says how close a Claim is to a client. The lowest scope decides.
type scope uint8

const (
	inProject scope = iota
	expectedInProject
	onMachine
	expectedOnMachine
	inCluster
	onDeadMachine
	inOtherNamespace
	outOfScope
)

// Reason says why a name has no address. It is zero if the name leads to a running container.
type Reason uint8

// The reasons why a name has no address.
const (
	ReasonUnknown        Reason = iota + 1 // No container that counts for the client has the name.
	ReasonStopped                          // The name's owner does not run in the network.
	ReasonAmbiguous                        // Several owners have the name at the same distance.
	ReasonOtherNamespace                   // Only containers of other namespaces have the name.
)

// Meaning is what a name means to one client.
type Meaning struct {
	Name, Network string // Name has no network and no domain.
	Reason        Reason
	// Claims lists the containers that the name means. If the name has no address, they are the ones that Reason is about.
	Claims []Claim
	// Namesakes lists all other containers that have the name.
	Namesakes []Claim
	// Problem says in words why the name has no address, and Fix what to do about it. Only an Inventory sets them.
	Problem, Fix string

	scope scope
}

// decide returns what a name means to a client, given all containers that have the name in one network. It is pure and
// allocates nothing: it reorders claims, and the result refers to that slice.
func decide(c client, claims []Claim, splits project.Splits) Meaning {
	m := Meaning{scope: outOfScope}
	for i := range claims {
		m.scope = min(m.scope, c.scopeOf(&claims[i], splits))
	}
	if m.scope == outOfScope {
		m.Reason, m.Namesakes = ReasonUnknown, claims
		return m
	}
	nearest, rest := partition(claims, func(claim Claim) bool { return c.scopeOf(&claim, splits) == m.scope })
	m.Claims, m.Namesakes = nearest, rest
	switch {
	case m.scope == inOtherNamespace:
		m.Reason = ReasonOtherNamespace
		return m
	case collide(nearest, splits):
		m.Reason = ReasonAmbiguous
		return m
	}
	replicas, rest := partition(rest, func(claim Claim) bool { return claim.sharesNamesWithAny(nearest, splits) })
	m.Claims, m.Namesakes = claims[:len(nearest)+len(replicas)], rest
	if !slices.ContainsFunc(m.Claims, Claim.Runs) {
		m.Reason = ReasonStopped
	}
	return m
}

func (c client) scopeOf(claim *Claim, splits project.Splits) scope {
	isForeign := c.namespace != "" && claim.Owner.Namespace != c.namespace
	isInProject := splits.InOneProject(project.Identity{Node: c.node, Project: c.project}, claim.identity())
	isOnMachine := c.node != "" && claim.Node == c.node
	switch {
	case isForeign && claim.presence == running:
		return inOtherNamespace
	case isForeign:
		return outOfScope
	case isInProject && claim.presence == expected:
		return expectedInProject
	case isInProject:
		return inProject
	case isOnMachine && claim.presence == expected:
		return expectedOnMachine
	case isOnMachine:
		return onMachine
	case claim.presence != running:
		return outOfScope
	case claim.isDead:
		return onDeadMachine
	}
	return inCluster
}

// collide reports whether containers at one distance are not meant to share a name.
func collide(claims []Claim, splits project.Splits) bool {
	allAliases, oneOwner := true, true
	for i := range claims {
		allAliases = allAliases && claims[i].isAlias
		oneOwner = oneOwner && (i == 0 || claims[i].sharesNamesWith(&claims[0], splits))
	}
	return !allAliases && !oneOwner
}

// sharesNamesWith reports whether a name that both containers have leads to both. That holds for one owner. It also holds
// within a compose project, which behaves as on one Docker host.
func (c *Claim) sharesNamesWith(other *Claim, splits project.Splits) bool {
	switch {
	case c.Owner.Namespace != other.Owner.Namespace:
		return false
	case c.Owner.SharesLabel(other.Owner), splits.InOneProject(c.identity(), other.identity()):
		return true
	case c.Node != other.Node:
		return false
	}
	// A recreated container has a new ID and the same owner. Two that run at once are unrelated, despite their equal names.
	isSuccessor := c.Owner.IsSame(other.Owner) && !(c.presence == running && other.presence == running)
	return isSuccessor || c.Container != "" && c.Container == other.Container
}

func (c *Claim) sharesNamesWithAny(others []Claim, splits project.Splits) bool {
	for i := range others {
		if c.sharesNamesWith(&others[i], splits) {
			return true
		}
	}
	return false
}

func (c *Claim) identity() project.Identity {
	return project.Identity{Node: c.Node, Project: c.Owner.Project}
}

// Runs reports whether the container has an address in the network.
func (c Claim) Runs() bool { return c.presence == running }

// partition moves the claims that match to the front, and returns both parts. match gets a copy, because a pointer would
// move the caller's buffer to the heap.
func partition(claims []Claim, match func(Claim) bool) (matching, rest []Claim) {
	n := 0
	for i := range claims {
		if match(claims[i]) {
			claims[n], claims[i] = claims[i], claims[n]
			n++
		}
	}
	return claims[:n], claims[n:]
}

// IsKnown reports whether any container that counts for the client has the name, or one in another namespace.
func (m Meaning) IsKnown() bool { return m.Reason != ReasonUnknown }

// Addrs returns the addresses of the running containers that the name means, whether or not they are ready.
func (m Meaning) Addrs() []netip.Addr {
	if m.Reason != 0 {
		return nil
	}
	addrs := make([]netip.Addr, 0, len(m.Claims))
	for i := range m.Claims {
		if m.Claims[i].presence == running {
			addrs = append(addrs, m.Claims[i].Addr)
		}
	}
	return addrs
}

// Includes reports whether the name means a container, which may be stopped.
func (m Meaning) Includes(node ipam.NodeID, containerID string) bool {
	isContainer := func(c Claim) bool { return c.Node == node && c.Container == containerID }
	return m.hasOwner() && slices.ContainsFunc(m.Claims, isContainer)
}

// hasOwner reports whether the name means one owner, or the containers with one alias.
func (m Meaning) hasOwner() bool { return m.Reason == 0 || m.Reason == ReasonStopped }

// isInProject reports whether the client's compose project has the name.
func (m Meaning) isInProject() bool { return m.scope <= expectedInProject }
