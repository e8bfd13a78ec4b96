package integration

import (
	"errors"
	"slices"
	"strings"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
)

// startStrayCopy starts a copy of a compose service on the wrong node, with its own volume. DNS must ignore the copy,
// so the copy is not added to the expected state in c.world.
//
// This step runs only in a healthy cluster with a project that spans several nodes.
func (c *scenarioCluster) startStrayCopy() {
	w := c.world
	original, neighbor, found := splitServices(w)
	if !found || w.Old || w.Fault.Kind != "" {
		return
	}
	m := c.nodes[neighbor.Node]
	labels, _ := settingsOf(original)
	labels["stellar.io/network"] = w.NetworkNames(neighbor)[0]
	labels["com.docker.compose.project"], labels["com.docker.compose.service"] = scenario.ProjectName, original.Name
	delete(labels, "stellar.io/publish")
	args := []string{"run", "-d", "--pull=never", "--log-driver", "none", "--net", "none", "--name", original.Name, "--volume", "/data"}
	for key, value := range labels {
		args = append(args, "--label", key+"="+value)
	}
	project := c.project(neighbor.Node)
	project.nerd(slices.Concat(args, []string{testx.ProbeName, "/bin/probe"}, respondArgs("stray"))...)
	m.eventually("the stray copy is attached and reported", func() error {
		endpoints, findings := project.endpointsOf(original.Name), m.checkOutput()
		if len(endpoints) == 0 || !endpoints[0].Up() || !strings.Contains(findings, "service-stray") {
			return errors.New(findings)
		}
		return nil
	})
	c.converge(c.observe().names())
	c.t.Logf("a stray copy of %s on %s changes no name", original.Name, m.name)
}

// splitServices finds two compose services that run on different nodes and share a network. The shared network is
// neighbor.Networks[0].
func splitServices(w *scenario.World) (original, neighbor scenario.Container, found bool) {
	services := slices.DeleteFunc(slices.Clone(w.Containers), func(c scenario.Container) bool { return c.Client != scenario.Compose || !w.On(c.Node) })
	for _, original := range services {
		for _, neighbor := range services {
			if original.Node != neighbor.Node && slices.Contains(original.Networks, neighbor.Networks[0]) {
				return original, neighbor, true
			}
		}
	}
	return original, neighbor, false
}
