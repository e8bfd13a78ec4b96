package catalog

import (
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// nodeLabel is the label that holds the name of a container's node. The node that serves the socket overwrites the
// label, so no container or peer can forge it.
const nodeLabel = traefik.NodeLabel

// unreachableLabel marks a stale container; see entry.Stale. Like nodeLabel, it is set by the node that serves the
// socket.
//
// A stale container is listed with its last known state. Listing it as stopped would make Traefik drop its middlewares.
const unreachableLabel = "stellar.io/unreachable"

// listInput holds everything from which a network's container list is computed.
type listInput struct {
	self        ipam.NodeID
	network     network
	isConnected bool // The network is a connected Docker network on this node.
	reports     map[ipam.NodeID]*report
	removed     []reservation // the removed containers that still keep their names
	readers     []reader
	unreachable func(ipam.NodeID) bool
}

// listing is the container list of one socket.
type listing struct {
	containers   []*dockerapi.Container
	findings     []cause.Finding
	dependents   []*traefik.Dependents
	reservations []reservation // the existing containers that are to keep their names after a removal
}

// merge joins the nodes' reports into one container list, in which each machine's Traefik definitions keep their
// meaning. It has no side effects.
//
// An unreachable container is dropped if it has a working replica. Without such a replica, the container stays listed,
// so that a reverse proxy keeps the service's routes and certificates.
func (in listInput) merge() (out listing) {
	all := in.entries()
	out.findings, out.dependents = in.separate(all)
	dropsAny := false
	for i, e := range all {
		all[i].isDropped = e.Stale && in.hasWorkingReplica(e, all)
		dropsAny = dropsAny || all[i].isDropped
	}
	if dropsAny { // Traefik loses the middlewares of the dropped containers, so the routers that use them must refuse.
		out.findings, out.dependents = in.separate(all)
	}
	kept := map[ipam.NodeID][]entry{}
	for _, e := range all {
		if e.keepAfterRemoval {
			out.reservations = append(out.reservations, reservation{Node: e.node.ID, Entry: e.entry})
		}
		if !e.isDropped {
			e.Labels = e.servedLabels
			kept[e.node.ID] = append(kept[e.node.ID], e.entry)
		}
	}
	taken := map[string]bool{}
	for _, m := range in.network.Members {
		out.containers = append(out.containers, m.publish(kept[m.ID], taken)...)
	}
	return out
}

// nodeEntry is an entry with its node, and with the intermediate results of listInput.merge.
type nodeEntry struct {
	entry
	node             member
	servedLabels     map[string]string
	hasNamesake      bool
	keepAfterRemoval bool
	isDropped        bool // The entry is stale, and a replica takes its place.
}

// entries returns the accepted entries of all nodes, beginning with this node's entries.
func (in listInput) entries() (all []nodeEntry) {
	for _, m := range in.network.Members {
		for _, e := range m.accept(in.reports[m.ID], in.unreachable(m.ID)) {
			all = append(all, nodeEntry{entry: e, node: m})
		}
	}
	return all
}

// hasWorkingReplica reports whether another container can take the requests of a stale container. Outside connected
// networks, equal project and service names are enough, unless the Traefik definitions had to be kept apart.
func (in listInput) hasWorkingReplica(stale nodeEntry, all []nodeEntry) bool {
	identity := stale.identity(stale.node.ID)
	matchesByName := !in.isConnected && !stale.hasNamesake && stale.Service != ""
	return slices.ContainsFunc(all, func(other nodeEntry) bool {
		if !other.canAnswer() {
			return false
		}
		if matchesByName && other.Service == stale.Service {
			return true
		}
		return in.network.Splits.AreReplicas(identity, other.identity(other.node.ID))
	})
}

// identity returns the facts that decide whether the container of the given node is a replica of another container.
func (e entry) identity(node ipam.NodeID) project.Identity {
	if dockerstate.IsOneOff(e.Labels) {
		// The container of `compose run` is no replica, although `stellar compose` gives it a service label.
		return project.Identity{Node: node, Project: e.Labels["com.docker.compose.project"]}
	}
	name, service, _ := strings.Cut(e.Service, "/")
	return project.Identity{Node: node, Project: name, Service: service, ServiceLabel: e.Labels[labels.Service]}
}

func (e entry) isHealthy() bool { return e.Health == "" || e.Health == dockerapi.Healthy }

func (e entry) canAnswer() bool { return e.State == dockerapi.Running && e.isHealthy() && !e.Stale }

// owns reports whether the container's address is in the subnet of node m. A container without an address also passes.
func (m member) owns(e entry) bool { return !e.Address.IsValid() || m.Subnet.Contains(e.Address) }

// accept returns a report's entries, except the entries with an address outside the member's subnet. It marks the
// entries of an unreachable member as stale. r may be nil.
func (m member) accept(r *report, unreachable bool) (entries []entry) {
	if r == nil {
		return nil
	}
	for _, e := range r.Containers {
		if m.owns(e) {
			e.Stale = e.Stale || unreachable
			entries = append(entries, e)
		}
	}
	return entries
}

// publish prepares one node's containers for the discovery socket. Each container gets a unique ID and a label with the
// node's name. The new IDs are added to the set `taken`.
func (m member) publish(entries []entry, taken map[string]bool) (list []*dockerapi.Container) {
	ids, owners := make([]string, len(entries)), make(map[string]string, len(entries))
	for i, e := range entries {
		for ids[i] = e.ID; taken[ids[i]]; { // IDs can collide if a machine was cloned with its containers.
			ids[i] = derivedID(string(m.ID), ids[i])
		}
		taken[ids[i]] = true
		if e.NetworkOf == "" {
			owners[e.ID] = ids[i]
		}
	}
	for i, e := range entries {
		c := e.Container
		c.ID, c.NetworkOf = ids[i], owners[e.NetworkOf]
		if e.NetworkOf != "" && c.NetworkOf == "" {
			// This sidecar claims to share the network namespace of a container that its node does not list. Drop the
			// sidecar, because it could point a reverse proxy to an address on another node.
			continue
		}
		c.Labels = make(map[string]string, len(e.Labels)+1)
		maps.Copy(c.Labels, e.Labels)
		c.Labels[nodeLabel] = m.Name
		delete(c.Labels, unreachableLabel)
		if e.Stale {
			c.Labels[unreachableLabel] = "true"
		}
		if c.ImageID == "" { // containerd records only the image's name, and earlier releases report no ID.
			c.ImageID = "sha256:" + derivedID(c.Image)
		}
		list = append(list, &c)
	}
	return list
}
