package dockernet

import (
	"maps"

	"stellar.io/stellar/api"
)

// record is the state that the agent saves for one Docker network. The embedded spec is the last request for that
// network. The spec's Obstacle field says why Stellar cannot manage the network. If Obstacle is empty, Stellar should
// manage the network.
type record struct {
	api.DockerNetworkSpec
	// ObstacleProject is the project whose compose file prevents the network's conversion, if any. Requests from other
	// projects do not clear the Obstacle field.
	ObstacleProject string `json:"obstacleProject,omitempty"`
	// UsedAsExternal means that some project declares the network as external, so the network must survive
	// `compose down`.
	UsedAsExternal bool `json:"usedAsExternal,omitempty"`
	// Original is the plain network as Docker described it before its conversion.
	Original network `json:"original,omitzero"`
	// FailedStarts holds an error message for each container that a conversion could not restart, by container ID.
	FailedStarts map[string]string `json:"failedStarts,omitempty"`
}

// records are indexed by the name of the Docker network.
type records map[string]record

// outlastsStellar reports whether the Docker network is still needed after this node leaves the Stellar network. If so,
// the agent turns the Docker network into an ordinary network instead of deleting it.
func (r record) outlastsStellar() bool {
	createdByUser := r.Original.exists() && r.Original.Labels[composeProjectLabel] == ""
	return r.External || r.UsedAsExternal || createdByUser
}

// wanted returns the requests for the networks that are to be managed, by the name of the Docker network.
func (all records) wanted(c Cluster) map[string]api.DockerNetworkSpec {
	specs := map[string]api.DockerNetworkSpec{}
	for name, r := range all {
		if r.Obstacle == "" && c.Networks[r.Network].usable() {
			specs[name] = r.DockerNetworkSpec
		}
	}
	for _, n := range c.Networks {
		if !n.Everywhere || !n.usable() {
			continue
		}
		maps.DeleteFunc(specs, func(name string, s api.DockerNetworkSpec) bool { return s.Network == n.Name && name != n.Name })
		if specs[n.Name].Network != n.Name {
			specs[n.Name] = api.DockerNetworkSpec{Name: n.Name, Network: n.Name}
		}
	}
	return specs
}

// after returns the network's record, updated for the request q. A project that only uses the network cannot override
// the settings requested by the network's owner. If the agent found an obstacle to the conversion earlier, the obstacle
// is cleared so that the caller checks again.
func (all records) after(q request, c Cluster) record {
	s := q.spec
	r, everywhere := all[s.Name], c.Networks[s.Network].Everywhere
	if s.External && !everywhere {
		r.UsedAsExternal = true
	}
	if r.ObstacleProject != "" && r.ObstacleProject != q.project() && r.Network == s.Network {
		return r
	}
	r.DockerNetworkSpec, r.ObstacleProject = s, ""
	if s.Obstacle != "" {
		r.ObstacleProject = q.project()
	}
	for name, other := range all.wanted(c) {
		switch {
		case other.Network != s.Network:
		case name != s.Name:
			r.Obstacle = "Docker's network " + name + " already belongs to the same Stellar network"
		case s.External || everywhere:
			r.DockerNetworkSpec, r.ObstacleProject = other, ""
			r.Labels = merged(other.Labels, s.Labels)
		}
	}
	return r
}

// withOutcome returns r updated after an attempt to replace its Docker network. The now parameter is the resulting
// network. If Stellar manages that network, r.Obstacle is cleared. Otherwise an empty r.Obstacle is set to the reason
// why the attempt failed.
func (r record) withOutcome(done *replacement, now network) record {
	switch {
	case now.isManaged():
		r.Obstacle, r.ObstacleProject = "", ""
	case r.Obstacle == "":
		r.Obstacle = done.Failure
	}
	return r
}

// prune drops the FailedStarts entries of containers that are now running or removed. It also deletes obsolete records.
// A record is kept while this node has a subnet in the record's Stellar network, or while the record describes an
// existing Docker network that Stellar manages or once converted.
func (all records) prune(c Cluster, h host) {
	for name, r := range all {
		for id := range r.FailedStarts {
			if now := h.container(id); now.id == "" || now.running {
				r.FailedStarts = without(r.FailedStarts, id)
			}
		}
		all[name] = r
		current := h.networks[name]
		wasConverted := current.exists() && r.Original.exists()
		describesNetwork := current.isManaged() || wasConverted
		if !describesNetwork && !c.Networks[r.Network].Subnet.IsValid() {
			delete(all, name)
		}
	}
}
