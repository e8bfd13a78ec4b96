package catalog

import (
	"maps"
	"regexp"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
)

// Outside connected networks, DNS treats containers as replicas if they have the same compose project and service. So
// do DNS and Traefik in any network once a machine has joined the project. That is wrong when two machines run
// independent stacks from folders with the same name. This file detects such stacks by comparing their proxy routes.

// routeLabel matches the keys of the labels that tell Traefik or Caddy which requests a container gets.
var routeLabel = regexp.MustCompile(`(?i)^(traefik\.\w+\.routers\.[^.]+\.rule|caddy(_\d+)?)$`)

// NamesakeChecks warns about containers that seem to have the same project and service name only by coincidence. The
// sign is that their Traefik or Caddy routing labels differ between two machines, although they count as replicas.
//
// The placements function is called only if such containers are found.
func (k *Keeper) NamesakeChecks(placements func() []api.Placement) (checks []api.Check) {
	networks := k.published.Load().networks
	placements = sync.OnceValue(placements)
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		for _, c := range networks[name].namesakeProblems(placements) {
			checks = append(checks, inNetwork(name, c))
		}
	}
	return checks
}

func (in listInput) namesakeProblems(placements func() []api.Placement) (problems []api.Check) {
	first, reported := map[string]nodeEntry{}, map[string]bool{}
	for _, e := range in.entries() {
		routes := routesOf(e.Labels)
		isServed := e.State == dockerapi.Running && len(routes) > 0
		if e.Service == "" || !isServed || reported[e.Service] {
			continue
		}
		other, seen := first[e.Service]
		if !seen {
			first[e.Service] = e
			continue
		}
		id := e.identity(e.node.ID)
		areReplicas := !in.isConnected || in.network.Splits.InOneProject(id, other.identity(other.node.ID))
		differs := other.node.ID != e.node.ID && !slices.Equal(routes, routesOf(other.Labels))
		if !areReplicas || !differs || project.On(other.node.Name, id.Project, placements()).WantsReplicaOn(e.node.Name, id.Service) {
			continue
		}
		reported[e.Service] = true
		problems = append(problems, problem(
			"if the projects are unrelated, take one down, give it another `name:` in its compose file, and keep its volumes by setting their `name:` to the present names; give real replicas the same labels",
			"the service %.128s of project %.128s has different routes on %s and %s, but its containers count as replicas, so one project's requests may reach the other",
			id.Service, id.Project, other.node.Name, e.node.Name))
	}
	return problems
}

// routesOf returns the sorted values of a container's route labels.
func routesOf(labels map[string]string) (routes []string) {
	for key, value := range labels {
		if routeLabel.MatchString(key) {
			routes = append(routes, value)
		}
	}
	slices.Sort(routes)
	return routes
}
