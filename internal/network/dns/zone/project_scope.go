package zone

import (
	"slices"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// projectScope separates a client's compose project from other machines' projects of the same name, for one DNS name.
// If the client's own project has the name, running or stopped, the name never leads to such an unrelated project. That
// holds in every kind of network. The methods require that the caller has locked the zone.
type projectScope struct {
	zone   *Zone
	client project.Identity
	owners []*LocalContainer // the project's containers on this node that have the name, in any network
	// hasName is true if the client's own project has the name. If it is false, all projects of that name are in scope.
	hasName bool
}

// scopeOf returns the scope in which a client looks up an unqualified name.
func (z *Zone) scopeOf(short string, client *Host) projectScope {
	s := projectScope{zone: z, client: project.Identity{Node: client.Node, Project: client.Project}}
	if client.Project == "" {
		return s
	}
	anyNetwork := func(LocalNames) bool { return true }
	s.owners = slices.DeleteFunc(z.containers.named(short, anyNetwork), func(c *LocalContainer) bool { return c.Project != client.Project })
	isPlaced := z.placed.has(client.Project, short) && z.splits.Includes(client.Project, client.Node)
	runsIn := func(network string) bool {
		return z.hasHost(HostName(short, network), func(h Host) bool { return z.splits.InOneProject(s.client, h.Identity()) })
	}
	s.hasName = len(s.owners) > 0 || isPlaced || runsIn(client.Network) || slices.ContainsFunc(client.Networks, runsIn)
	return s
}

// includesNode reports whether a project on the given node that is named like the client's project is in scope.
func (s projectScope) includesNode(node ipam.NodeID) bool {
	return !s.hasName || s.zone.splits.InOneProject(s.client, project.Identity{Node: node, Project: s.client.Project})
}

// includesPlaced reports whether the services in Zone.placed for the project's name are in scope.
func (s projectScope) includesPlaced() bool {
	return !s.hasName || s.zone.splits.Includes(s.client.Project, s.client.Node)
}

// includes reports whether h counts as a container of the client's project. The label stellar.io/service makes replicas
// even of the containers of unrelated projects.
func (s projectScope) includes(h Host) bool {
	if h.Project != s.client.Project {
		return false
	}
	isReplica := func(c *LocalContainer) bool {
		return s.zone.splits.AreReplicas(s.zone.containers.identity(c), markedIdentity(h))
	}
	return s.includesNode(h.Node) || slices.ContainsFunc(s.owners, isReplica)
}

// hides reports whether h belongs to an unrelated project of the same name, to which the name must not lead.
func (s projectScope) hides(h Host) bool {
	return s.hasName && h.Project == s.client.Project && !s.includes(h)
}

// isStoppedHere reports whether the project has the name on this node, but only on containers that do not run.
func (s projectScope) isStoppedHere() bool {
	return len(s.owners) > 0 && !slices.ContainsFunc(s.owners, func(c *LocalContainer) bool { return !c.Stopped })
}
