package dockernet

import (
	"cmp"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
)

// request asks for a change of one Docker network.
type request struct {
	action api.DockerAction
	spec   api.DockerNetworkSpec
	// declared is the network as the compose file describes it. Its Name is empty if the caller sent no declaration.
	declared network
	// replaceableMACs lists the names of the containers that may lose their fixed MAC address in the conversion.
	replaceableMACs []string
}

// project returns the compose project that declares the network, or "" for an external network.
func (q request) project() string { return q.declared.Labels[composeProjectLabel] }

// decision describes how to handle a request for one Docker network.
type decision struct {
	record record
	// replacement is nil if the Docker network stays as it is.
	replacement *replacement
	// blocked says why a required replacement cannot happen now.
	blocked blocker
	// isNew means that Docker lacks the network, and that the agent has not managed it so far.
	isNew bool
}

// revertedObstacle is the reason saved in record.Obstacle when the user takes a Docker network out of Stellar.
const revertedObstacle = "it was returned to Docker"

// plainObstacle is the reason why an existing plain network does not become a managed network.
const plainObstacle = "it already exists"

// connectedObstacle is the reason why a connected network is not managed. It is never saved.
const connectedObstacle = "it is a connected network"

// decide determines whether a request requires replacing a Docker network, and what to record about the network. It has
// no side effects.
func decide(q request, all records, c Cluster, h host) decision {
	current := h.networks[q.spec.Name]
	current.Name = q.spec.Name // The name is needed even if the network does not exist.
	if c.Connected[q.spec.Name] != "" && !current.isManaged() {
		// The record has no name on purpose, so that Keeper.apply does not save it.
		return decision{record: record{DockerNetworkSpec: api.DockerNetworkSpec{Obstacle: connectedObstacle}}}
	}
	var d decision
	if q.action == api.DockerManage {
		d = decideManage(q, all, c, h, current)
	} else {
		d = decideLeave(q, all[q.spec.Name], c, h, current)
	}
	if d.replacement == nil || !current.exists() {
		return d
	}
	d.replacement.ReplaceableMACs = q.replaceableMACs
	if blocked := cmp.Or(temporaryObstacle(h, current), containerObstacle(h, current, d.replacement.target(), q.replaceableMACs)); blocked.reason != "" {
		return decision{record: all[q.spec.Name], blocked: blocked}
	}
	return d
}

func decideManage(q request, all records, c Cluster, h host, current network) decision {
	r, stellar := all.after(q, c), c.Networks[q.spec.Network]
	wasManaged := all.wanted(c)[r.Name].Name != ""
	isNew := !current.exists() && !wasManaged
	if isNew && q.spec.External && h.info.Swarm.hidesOverlays() {
		// Do not create the network. A local bridge with the same name would hide the Swarm overlay from this machine's containers.
		r.Obstacle = "it may be a Swarm overlay, which a worker does not list"
		return decision{record: r}
	}
	requested := defaultNetwork(r.Name).withSpec(r.DockerNetworkSpec)
	r.Obstacle = cmp.Or(r.Obstacle, settingsObstacle(requested), stellar.Obstacle, daemonObstacle(h), connectionObstacle(c, q.spec))
	if r.Obstacle == "" && current.satisfies(requested.managedFor(stellar)) {
		return decision{record: r}
	}
	if r.Obstacle == "" && current.exists() && !current.isManaged() {
		r.Obstacle = plainObstacle
	}
	if r.Obstacle == "" {
		r.Obstacle = addressObstacle(h, c, stellar, current)
	}
	if r.Obstacle == "" && isNew {
		r.Obstacle = firewallObstacle(h, c, r.Name, stellar)
	}
	if r.Obstacle != "" {
		return decision{record: r, replacement: toPlain(q, r, c, h, current), isNew: isNew}
	}

	if isNew {
		r.Original = network{} // Forget the saved settings: they describe a deleted network that had the same name.
	}
	if r.Original.exists() {
		requested = r.Original.withSpec(r.DockerNetworkSpec)
	}
	targets := []network{requested.managedFor(stellar)}
	switch {
	case !isNew:
	case q.spec.External:
		targets = append(targets, targets[0].plainDefault(""))
	case q.declared.Name != "":
		// Docker's API does not tell whether daemon.json enables IPv6 for new networks. So leave EnableIPv6 unset
		// unless the compose file sets it. reviewNewNetworks later checks whether dockerd has enabled IPv6.
		targets[0].EnableIPv6 = q.declared.EnableIPv6
	}
	return decision{record: r, replacement: replace(current, targets...), isNew: isNew}
}

// toPlain plans the fallback to an ordinary Docker network when Stellar cannot manage the requested network. It returns
// nil if the agent has nothing to do.
func toPlain(q request, r record, c Cluster, h host, current network) *replacement {
	fileHasObstacle := q.spec.Obstacle != "" || settingsObstacle(q.declared) != ""
	switch {
	case current.isManaged() && q.declared.Name != "" && fileHasObstacle:
		return replace(current, q.declared)
	case current.isManaged():
		return replace(current, originalTargets(r, c, h, current)...)
	case !current.exists() && q.spec.External:
		plain := defaultNetwork(r.Name)
		plain.Internal = c.Networks[r.Network].Internal
		return replace(current, plain)
	}
	// Either an ordinary network already exists, or compose will create the network.
	return nil
}

// decideLeave handles the actions DockerRelease and DockerRevert. They remove a Stellar-managed Docker network, or
// convert it back to an ordinary Docker network.
func decideLeave(q request, r record, c Cluster, h host, current network) decision {
	// Recreate a missing `external` network, because compose will not. Background maintenance (Keeper.round) may have
	// deleted the network as unused.
	if !current.exists() && q.spec.External {
		return decision{record: r, replacement: replace(current, defaultNetwork(current.Name))}
	}
	if !current.isManaged() {
		return decision{record: r}
	}
	release := q.action == api.DockerRelease
	if members := h.members(current); release && len(members) > 0 {
		return decision{record: r, blocked: blocker{reason: "the container " + members[0].name + " uses it"}}
	}
	r.Name, r.Network, r.Obstacle = current.Name, current.Labels[managedLabel], revertedObstacle
	if release && !r.outlastsStellar() && !q.spec.External {
		return decision{record: r, replacement: replace(current)}
	}
	return decision{record: r, replacement: replace(current, originalTargets(r, c, h, current)...)}
}

// originalTargets returns the ordinary Docker networks to try when a conversion is undone. The closest match to the
// user's original network comes first.
func originalTargets(r record, c Cluster, h host, managed network) []network {
	if !r.Original.exists() {
		project := c.Networks[managed.Labels[managedLabel]].Project
		for _, member := range h.members(managed) {
			project = cmp.Or(project, member.labels[composeProjectLabel])
		}
		return []network{managed.plainDefault(project)}
	}
	// Keep the changes that the user has made in the compose file since the conversion.
	original := r.Original.withSpec(r.DockerNetworkSpec)
	original.Internal = managed.Internal
	// Let Docker pick a new subnet if a VPN or a LAN now uses the original subnet. Docker would not notice that
	// conflict, because it checks an explicit subnet only against its own networks.
	subnet := original.subnet()
	if slices.ContainsFunc(h.routes, func(route netip.Prefix) bool { return route.Overlaps(subnet) && route.Bits() >= subnet.Bits() }) {
		return []network{original.withAnySubnet()}
	}
	return []network{original, original.withAnySubnet()}
}
