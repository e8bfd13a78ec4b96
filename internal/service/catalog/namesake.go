package catalog

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
)

// Traefik and DNS treat containers as replicas if they have the same compose project and service. That is wrong when
// two machines run independent stacks from folders with the same name. This file detects such stacks by comparing their
// proxy routes.

// routeLabel matches the keys of the labels that tell Traefik or Caddy which requests a container gets.
var routeLabel = regexp.MustCompile(`(?i)^(traefik\.\w+\.routers\.[^.]+\.rule|caddy(_\d+)?)$`)

// NamesakeChecks warns about containers that seem to have the same project and service name only by coincidence. The
// sign is that their Traefik or Caddy routing labels differ between two machines. A proxy would still treat them as
// replicas.
//
// The placements function is called only if such containers are found.
func (k *Keeper) NamesakeChecks(placements func() []api.Placement) (checks []api.Check) {
	networks := k.published.Load().networks
	placements = sync.OnceValue(placements)
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		for _, text := range namesakeProblems(networks[name].containers, placements) {
			checks = append(checks, api.Check{Name: cause.Discovery, State: api.Warn, Reason: "network " + name + ": " + text})
		}
	}
	return checks
}

func namesakeProblems(containers []*dockerapi.Container, placements func() []api.Placement) (problems []string) {
	type service struct{ project, name string }
	first, reported := map[service]*dockerapi.Container{}, map[service]bool{}
	for _, c := range containers {
		s := service{c.Labels["com.docker.compose.project"], c.Labels["com.docker.compose.service"]}
		routes := routesOf(c)
		isServed := c.State == dockerapi.Running && len(routes) > 0
		if s.name == "" || !isServed || reported[s] {
			continue
		}
		first[s] = cmp.Or(first[s], c)
		node, otherNode := first[s].Labels[nodeLabel], c.Labels[nodeLabel]
		differs := node != otherNode && !slices.Equal(routes, routesOf(first[s]))
		if !differs || project.On(node, s.project, placements()).WantsReplicaOn(otherNode, s.name) {
			continue
		}
		reported[s] = true
		problems = append(problems, problem(
			"if the projects are unrelated, take one down, give it another `name:` in its compose file, and keep its volumes by setting their `name:` to the present names; give real replicas the same labels",
			"the service %.128s of project %.128s has different routes on %s and %s, but its containers count as replicas, so a proxy may send one project's requests to the other",
			s.name, s.project, node, otherNode))
	}
	return problems
}

// routesOf returns the sorted values of a container's route labels.
func routesOf(c *dockerapi.Container) (routes []string) {
	for key, value := range c.Labels {
		if routeLabel.MatchString(key) {
			routes = append(routes, value)
		}
	}
	slices.Sort(routes)
	return routes
}
