package compose

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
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

// keepConfigured adds the networks with changed settings to c.Keep. It tells the user about the project's own networks.
func (c *Cluster) keepConfigured(ctx context.Context, cl *client.Client, existing []api.Network, grants []api.NetworkGrant, movesServices bool) {
	candidates := c.networksToLeave(existing)
	kept := networksToKeep(candidates, grants, movesServices)
	c.Keep = append(c.Keep, kept...)
	for _, n := range candidates {
		settings := changedSettings(n, grants)
		if len(settings) == 0 || !slices.Contains(kept, n.Name) || n.Project != c.Plan.Project {
			continue
		}
		note := "Network " + n.Name + " stays, with its " + strings.Join(settings, ", ") + "."
		if !c.mayBeInUse(ctx, cl, n) {
			note += " To delete it, type `stellar network rm " + n.Name + "` on a control node."
		}
		c.Env.Say("%s", note)
	}
}

// mayBeInUse reports whether another machine, another project or a remaining container may need one of the project's networks.
func (c *Cluster) mayBeInUse(ctx context.Context, cl *client.Client, n api.Network) bool {
	if n.Nodes > 1 || isNeededByOthers(n, *c.Local.own, c.Local.all) {
		return true
	}
	inDocker, _ := cl.ListDocker(ctx, "") // The call fails on a machine without Docker.
	hasContainers := func(d api.DockerNetwork) bool { return d.Network == n.Name && len(d.Containers)+len(d.Stopped) > 0 }
	if slices.ContainsFunc(inDocker, hasContainers) {
		return true
	}
	remaining, err := c.Containers(ctx)
	if err != nil {
		return true
	}
	inUse, err := c.networksInUse(ctx, cl, remaining)
	return err != nil || inUse[n.Name]
}
