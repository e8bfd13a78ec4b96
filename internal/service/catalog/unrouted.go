package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/inventory"
)

// UnroutedApp is a running container that has Traefik's labels, but has forgotten the proxy's network. It is in no network
// with discovery, and its machine has no Traefik that reads Docker's own socket.
type UnroutedApp struct {
	Network       string // the network with discovery
	Node          string // the name of the container's node
	Name, Service string // Service is empty for a container that compose has not created.
	Fix           string
}

// Problem says why a Traefik on the discovery socket does not serve the app.
func (a UnroutedApp) Problem() string {
	return fmt.Sprintf("the container %.128s on node %s has Traefik's labels, but is not in network %s, so the Traefik of that network answers 404 for it",
		a.Name, a.Node, a.Network)
}

// unrouted holds what other nodes need to know to print the fix for an UnroutedApp.
type unrouted struct {
	Service string `json:"service,omitempty"`
	// DockerNetwork is the name that the network has in the app's Docker. It is empty for the containers of other engines.
	DockerNetwork string `json:"dockerNetwork,omitempty"`
}

// unroutedOf returns the value of leftOut.Unrouted for a local container that asks for a route outside the given network.
func (k *Keeper) unroutedOf(c inventory.Container, network string, local *inventory.Snapshot) *unrouted {
	hasDiscovery := func(name string) bool {
		_, found := k.state.Networks[name]
		return found
	}
	canJoin := !c.UsesHost && c.NetworkOf == ""
	isServing := c.State == api.ServiceRunning && !c.Stray
	if !isServing || !canJoin || slices.ContainsFunc(c.Networks, hasDiscovery) {
		return nil
	}
	if c.Namespace != dockerstate.Namespace {
		return &unrouted{Service: c.Service}
	}
	if k.localTraefik.readsDocker {
		return nil
	}
	dockerName, _ := dockerNameOf(network, local)
	return &unrouted{Service: c.Service, DockerNetwork: dockerName}
}

// dockerNameOf returns the name that a Stellar network has in this machine's Docker. If the snapshot shows no such Docker
// network, it returns the Stellar network's own name.
func dockerNameOf(network string, local *inventory.Snapshot) (name string, found bool) {
	for _, name := range slices.Sorted(maps.Keys(local.Connections)) {
		if local.Connections[name] == network {
			return name, true
		}
	}
	for _, c := range local.Containers {
		if name := c.DockerNetworks[network]; name != "" {
			return name, true
		}
	}
	return network, false
}

// fix returns the steps that add a container to the network.
func (u unrouted) fix(container, node, network string) string {
	network = cmp.Or(u.DockerNetwork, network)
	up := "stellar compose up -d"
	if u.DockerNetwork != "" {
		up = "docker compose up -d"
	}
	switch {
	case u.Service != "":
		return fmt.Sprintf("in the compose file, add the external network %.128s to the networks of the service %.128s; then on node %s, in the project's folder: %s %.128s",
			network, u.Service, node, up, shellescape.Quote(u.Service))
	case u.DockerNetwork != "":
		return fmt.Sprintf("on node %s: docker network connect %s %s", node, shellescape.Quote(network), shellescape.Quote(container))
	}
	return fmt.Sprintf("on node %s, create the container again with %s in its label stellar.io/network", node, network)
}

func (in listInput) unroutedApps() (apps []UnroutedApp) {
	for _, m := range in.network.Members {
		for _, c := range cmp.Or(in.reports[m.ID], &report{}).LeftOut {
			if u := c.Unrouted; u != nil {
				apps = append(apps, UnroutedApp{Network: in.network.Name, Node: m.Name, Name: c.Name, Service: u.Service, Fix: u.fix(c.Name, m.Name, in.network.Name)})
			}
		}
	}
	return apps
}

// UnroutedApps returns the unrouted apps of all nodes. An app appears once for each network with discovery.
func (k *Keeper) UnroutedApps() (apps []UnroutedApp) {
	networks := k.published.Load().networks
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		apps = append(apps, networks[name].unroutedApps()...)
	}
	return apps
}

// unroutedChecks warns of a network's unrouted apps, if a Traefik reads this node's socket of that network.
func (k *Keeper) unroutedChecks(n networkOutcome) (checks []api.Check) {
	if len(k.runningReaders(n)) == 0 {
		return nil
	}
	for _, app := range n.unroutedApps() {
		checks = append(checks, problem(app.Fix+"; if Traefik is not to serve the container, give it the label traefik.enable=false", "%s", app.Problem()))
	}
	return checks
}
