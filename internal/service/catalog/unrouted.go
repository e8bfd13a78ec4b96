package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/netmode"
)

// UnroutedApp is a running container that has Traefik's labels, but has forgotten the proxy's network. It is in no network
// with discovery, and its machine has no Traefik that reads Docker's own socket.
type UnroutedApp struct {
	Network       string // the network with discovery
	Node          string // the name of the container's node
	Name, Service string // Service is empty for a container that compose has not created.
	Main          string // the container whose network namespace the app shares, or ""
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
	// Main is set if the app is a sidecar, and names the container that must join the network. MainService is its service.
	Main        string `json:"main,omitempty"`
	MainService string `json:"mainService,omitempty"`
	// Mode is set if the container that must join was created in one of Docker's built-in networks.
	Mode        workload.NetworkMode `json:"mode,omitempty"`
	HasSidecars bool                 `json:"hasSidecars,omitempty"`
	// DockerNetwork is the name that the network has in the app's Docker. It is empty for the containers of other engines.
	DockerNetwork string `json:"dockerNetwork,omitempty"`
}

// unroutedOf returns the value of leftOut.Unrouted for a local container that asks for a route outside the given network.
func (k *Keeper) unroutedOf(c directory.Container, network string, local *directory.Snapshot) *unrouted {
	hasDiscovery := func(name string) bool {
		_, found := k.state.Networks[name]
		return found
	}
	main, found := mainOf(c, local)
	canJoin := found && main.Mode != workload.ModeHost
	isServing := c.State == api.ServiceRunning && !c.Stray
	if !isServing || !canJoin || slices.ContainsFunc(slices.Concat(c.Networks, main.Networks), hasDiscovery) {
		return nil
	}
	steps := stepsFor(main, local)
	if main.Key != c.Key {
		steps.Service, steps.Main, steps.MainService = c.Service, main.Name, main.Service
	}
	if !c.IsDocker() {
		return &steps
	}
	if k.localTraefik.readsDocker {
		return nil
	}
	steps.DockerNetwork = cmp.Or(local.DockerNetworks()[network], network)
	return &steps
}

// mainOf returns the local container whose network namespace c uses. That is c itself unless c is a sidecar.
func mainOf(c directory.Container, local *directory.Snapshot) (main directory.Container, found bool) {
	if c.Mode.Container() == "" {
		return c, true
	}
	for _, other := range local.All() {
		if c.Mode.Joins(other.ID, other.Name) {
			return other, other.Mode.Container() == ""
		}
	}
	return directory.Container{}, false
}

// stepsFor describes a local container that is to join a network. It leaves DockerNetwork unset.
func stepsFor(c directory.Container, local *directory.Snapshot) unrouted {
	isSidecar := func(other directory.Container) bool { return other.Mode.Joins(c.ID, c.Name) }
	steps := unrouted{Service: c.Service, HasSidecars: slices.ContainsFunc(local.All(), isSidecar)}
	if c.Mode.IsBuiltIn() {
		steps.Mode = c.Mode
	}
	return steps
}

// fix returns the steps that add a container to the network.
func (u unrouted) fix(container, node, network string) string {
	j := netmode.Joiner{Node: node, Name: container, Service: u.Service, Mode: u.Mode, HasSidecars: u.HasSidecars}
	if u.Main != "" {
		j.Name, j.Service = u.Main, u.MainService
	}
	if u.DockerNetwork == "" {
		return j.LabelFix(network)
	}
	return j.DockerFix(u.DockerNetwork)
}

func (in listInput) unroutedApps() (apps []UnroutedApp) {
	for _, m := range in.network.Members {
		for _, c := range cmp.Or(in.reports[m.ID], &report{}).LeftOut {
			if u := c.Unrouted; u != nil {
				apps = append(apps, UnroutedApp{Network: in.network.Name, Node: m.Name, Name: c.Name, Service: u.Service, Main: u.Main, Fix: u.fix(c.Name, m.Name, in.network.Name)})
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
