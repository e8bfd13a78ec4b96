package compose

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// The cluster deletes a project's network with its last subnet, and the next `up` would create it with the defaults. So
// `down` keeps this node in each network whose settings the user has changed.

// changedSettings names the settings of a network that `up` would not restore.
func changedSettings(n api.Network, grants []api.NetworkGrant) (names []string) {
	hasGrants := slices.ContainsFunc(grants, func(g api.NetworkGrant) bool { return g.From == n.Name || g.To == n.Name })
	for _, setting := range []struct {
		name      string
		isChanged bool
	}{
		{"--exit", n.Exit != ""},
		{"--allow-from", n.AllowFrom != ipam.AllowNone},
		{"--allow-namespace", len(n.Namespaces) > 1 || slices.Contains(n.Namespaces, ipam.AllNamespaces)},
		{"--discovery", n.Discovery},
		{"grants", hasGrants},
	} {
		if setting.isChanged {
			names = append(names, setting.name)
		}
	}
	return names
}

// networksToKeep returns the candidates in which this node must stay after `down`.
//
// movesServices is true if the user has named services, which takes them off this machine. The node then leaves a network
// that other nodes keep alive, unless the network has an exit: without its managed Docker network, a plain
// `docker compose up` would bypass the exit.
func networksToKeep(candidates []api.Network, grants []api.NetworkGrant, movesServices bool) (names []string) {
	for _, n := range candidates {
		survivesElsewhere := movesServices && n.Nodes > 1 && n.Exit == ""
		if len(changedSettings(n, grants)) == 0 || survivesElsewhere {
			continue
		}
		names = append(names, n.Name)
		if n.Nodes > 0 {
			continue
		}
		// A network without nodes lasts only while its project has a subnet in another network.
		for _, sibling := range candidates {
			if sibling.Project == n.Project {
				names = append(names, sibling.Name)
			}
		}
	}
	return names
}

// keepConfigured adds the networks with changed settings to c.Keep, and tells the user.
func (c *Cluster) keepConfigured(existing []api.Network, grants []api.NetworkGrant, movesServices bool) {
	candidates := c.networksToLeave(existing)
	kept := networksToKeep(candidates, grants, movesServices)
	c.Keep = append(c.Keep, kept...)
	for _, n := range candidates {
		settings := changedSettings(n, grants)
		if len(settings) > 0 && slices.Contains(kept, n.Name) {
			c.Env.Say("Network %s stays, with its %s. To delete it, type `stellar network rm %[1]s` on a server.", n.Name, strings.Join(settings, ", "))
		}
	}
}
