package dockernet

import (
	"maps"

	"stellar.io/stellar/api"
)

// record is the state that the agent saves for one Docker network.
type record struct {
	// DockerNetworkSpec is the most recently requested configuration. If its Obstacle field is empty, the agent
	// maintains the network as a Stellar-managed network. Otherwise that field says why the network is left to Docker.
	api.DockerNetworkSpec
	// ObstacleProject is the project whose compose file prevents the network's conversion, if any. Requests from other
	// projects do not clear the Obstacle field.
	ObstacleProject string `json:"obstacleProject,omitempty"`
	// UsedAsExternal means that some project declares the network as external, so the network must survive
	// `compose down`.
	UsedAsExternal bool `json:"usedAsExternal,omitempty"`
	// Original is the plain network as Docker described it before release 28fd888c, or an earlier one, converted it.
	Original network `json:"original,omitzero"`
	// FailedStarts holds an error message for each container that a conversion could not restart, by container ID.
	FailedStarts map[string]string `json:"failedStarts,omitempty"`
	// FailedNames holds the names of those containers. Older agents did not save them.
	FailedNames map[string]string `json:"failedNames,omitempty"`
}

// records are indexed by the name of the Docker network.
type records map[string]record

// outlastsStellar reports whether the Docker network is still needed after this node leaves the Stellar network. If so,
// the agent turns the Docker network into an ordinary network instead of deleting it.
func (r record) outlastsStellar() bool {
	createdByUser := r.Original.exists() && r.Original.Labels[composeProjectLabel] == ""
	return r.External || r.UsedAsExternal || createdByUser
}

// wanted returns the specs of the Docker networks that Stellar should manage, keyed by Docker network name.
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
	for name, network := range c.Connected {
		maps.DeleteFunc(specs, func(_ string, s api.DockerNetworkSpec) bool { return s.Name == name || s.Network == network })
	}
	return specs
}

// after returns a copy of the network's record with the request q applied.
func (all records) after(q request, c Cluster) record {
	s := q.spec
	r, everywhere := all[s.Name], c.Networks[s.Network].Everywhere
	if s.External && !everywhere {
		r.UsedAsExternal = true
	}
	if r.ObstacleProject != "" && r.ObstacleProject != q.project() && r.Network == s.Network {
		return r
	}
	// This assignment also clears any obstacle that the agent found earlier. The caller checks for obstacles again.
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
			// The requesting project does not own the network, so keep the owner's settings.
			r.DockerNetworkSpec, r.ObstacleProject = other, ""
			r.Labels = merged(other.Labels, s.Labels)
		}
	}
	return r
}

// withOutcome returns a copy of r that reflects an attempt to replace the Docker network. The last argument is the
// network that exists after the attempt.
func (r record) withOutcome(done *replacement, now network) record {
	switch {
	case now.isManaged():
		r.Obstacle, r.ObstacleProject = "", ""
	case r.Obstacle == "":
		r.Obstacle = done.Failure
	}
	return r
}

// prune deletes obsolete records. It also forgets a container's failed start once the container is running or removed.
func (all records) prune(c Cluster, h host, stalled *stall) {
	for name, r := range all {
		for id := range r.FailedStarts {
			if now := h.container(id); now.id == "" || now.running {
				r.FailedStarts = without(r.FailedStarts, id)
				r.FailedNames = without(r.FailedNames, id)
			}
		}
		all[name] = r
		// Keep the record if any of the following is true:
		//   - Stellar manages the Docker network.
		//   - Stellar once converted the Docker network, and the network still exists.
		//   - An unfinished conversion is waiting to recreate the Docker network.
		//   - This node still has a subnet in the corresponding Stellar network.
		current := h.networks[name]
		wasConverted := current.exists() && r.Original.exists()
		describesNetwork := current.isManaged() || wasConverted || stalled.includes(name)
		if !describesNetwork && !c.Networks[r.Network].Subnet.IsValid() {
			delete(all, name)
		}
	}
}
