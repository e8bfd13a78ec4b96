package catalog

import (
	"maps"

	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
)

// nodeLabel is the label that holds the name of a container's node. The node that serves the socket overwrites the
// label, so no container or peer can forge it.
const nodeLabel = "stellar.io/node"

// unreachableLabel marks a stale container; see entry.Stale. Like nodeLabel, it is set by the node that serves the
// socket.
//
// A stale container is listed with its last known state. Listing it as stopped would make Traefik drop its middlewares.
const unreachableLabel = "stellar.io/unreachable"

// merge joins the nodes' reports into one container list. It has no side effects.
//
// An unreachable container is dropped if its service has a working replica. Without such a replica, the container stays
// listed, so that a reverse proxy keeps the service's routes and certificates.
func merge(members []member, reports map[ipam.NodeID]*report, unreachable func(ipam.NodeID) bool) (list []*dockerapi.Container) {
	accepted := make([][]entry, len(members))
	served := map[string]bool{} // the services that have a replica that can answer
	for i, m := range members {
		accepted[i] = m.accept(reports[m.ID], unreachable(m.ID))
		for _, e := range accepted[i] {
			if e.Service != "" && e.canAnswer() {
				served[e.Service] = true
			}
		}
	}
	taken := map[string]bool{}
	for i, m := range members {
		var kept []entry
		for _, e := range accepted[i] {
			if !e.Stale || !served[e.Service] {
				kept = append(kept, e)
			}
		}
		list = append(list, m.publish(kept, taken)...)
	}
	return list
}

func (e entry) canAnswer() bool {
	isHealthy := e.Health == "" || e.Health == dockerapi.Healthy
	return e.State == dockerapi.Running && isHealthy && !e.Stale
}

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
