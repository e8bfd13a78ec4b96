package diagnose

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/network/exits"
)

// This file words the fix for a container whose default route avoids its exit. The fix changes only that container,
// because the network of that route, such as a proxy's, is usually shared with other projects.
//
// Docker takes the default route from the network with the highest gw_priority. Among equals it prefers a network with
// IPv6, and then the name that sorts first.

// gatewayPriorityCompose is the first version of compose that has gw_priority.
var gatewayPriorityCompose = []int{2, 33, 1}

func (m exitMember) isDocker() bool {
	return dockerstate.PlainNamespace(m.endpoint.Key.Namespace) == dockerstate.Namespace
}

// inspect asks dockerd for the container's settings. They are zero for another engine, and if dockerd does not answer.
func (m exitMember) inspect(ctx context.Context, socket string) (s dockerstate.Inspected) {
	docker := dockerstate.NewAPI(socket)
	if !m.isDocker() || docker.DaemonPID() == "" {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	s, _ = docker.Inspect(ctx, m.endpoint.Key.ID)
	return s
}

// dockerInspector returns a container's settings in Docker. It may block.
type dockerInspector func(exitMember) dockerstate.Inspected

func inspectorAt(ctx context.Context, socket string) dockerInspector {
	return func(m exitMember) dockerstate.Inspected { return m.inspect(ctx, socket) }
}

// service returns the container's compose service, or "".
func (m exitMember) service(s dockerstate.Inspected) string {
	if m.endpoint.Names.Project == "" {
		return ""
	}
	return labels.Printable(cmp.Or(s.Config.Labels["com.docker.compose.service"], m.endpoint.Service))
}

// editService words a change to the container's compose service.
func (m exitMember) editService(s dockerstate.Inspected, addition string) string {
	isManaged := slices.ContainsFunc(m.endpoints, func(e agent.Endpoint) bool {
		return e.DockerAddress.IsValid() && strings.HasPrefix(e.Network, e.Names.Project+"-")
	})
	up := "stellar compose up -d"
	if m.isDocker() && !isManaged {
		up = "docker compose up -d"
	}
	return fmt.Sprintf("in the compose file of %s, give the service %s %s, and type `%s`", labels.Printable(m.endpoint.Names.Project), m.service(s), addition, up)
}

// bypassFix says how to move the default route r into a network with the exit.
func (m exitMember) bypassFix(state exits.State, r egress.DefaultRoute, s dockerstate.Inspected) string {
	isStellarsInterface := slices.ContainsFunc(m.endpoints, func(e agent.Endpoint) bool { return e.Address == r.Addr && !e.DockerAddress.IsValid() })
	switch {
	case m.isDocker() && !isStellarsInterface:
		return m.dockerBypassFix(state, s)
	case !isStellarsInterface:
		return "remove the container from the network of that interface, or make that network internal"
	case m.service(s) != "" && !m.isDocker():
		return m.editService(s, "its highest `gw_priority`, such as 1, in the network "+m.composeKey(m.network.Name, "-"))
	}
	return fmt.Sprintf("create %s again, with %s as the first of its networks", m.name(), m.network.Name)
}

// composeKey returns a network's name without the prefix of the container's project.
func (m exitMember) composeKey(network, separator string) string {
	return labels.Printable(strings.TrimPrefix(network, m.endpoint.Names.Project+separator))
}

func (m exitMember) dockerBypassFix(state exits.State, s dockerstate.Inspected) string {
	// A priority does not move the IPv6 default route to a network without IPv6.
	hasIPv6 := slices.ContainsFunc(m.routes, func(r egress.DefaultRoute) bool { return r.IPv6 })
	network, priority := m.winningPriority(s)
	switch {
	case hasIPv6 || network == "":
	case m.service(s) == "":
		return fmt.Sprintf("create %s again with `--network name=%s,gw-priority=%d`", m.name(), labels.Printable(network), priority)
	case composeHasGatewayPriority(s.Config.Labels["com.docker.compose.version"]):
		return m.editService(s, fmt.Sprintf("`gw_priority: %d` in its network %s", priority, m.composeKey(network, "_")))
	}
	return m.firstNetworkFix(state, s, hasIPv6)
}

// winningPriority returns the container's Docker network that has the exit, and a priority above all its present ones.
// The name is empty if Docker has no priorities.
func (m exitMember) winningPriority(s dockerstate.Inspected) (network string, priority int) {
	for name, a := range s.NetworkSettings.Networks {
		if a.GwPriority == nil {
			return "", 0
		}
		priority = max(priority, *a.GwPriority+1)
		if m.networkOf(egress.DefaultRoute{Addr: a.Address().Addr()}) == m.network.Name {
			network = name
		}
	}
	return network, priority
}

// composeHasGatewayPriority takes a build without a version number, as conda-forge has, to be as recent as its Docker.
func composeHasGatewayPriority(version string) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch)
	return err != nil || slices.Compare([]int{major, minor, patch}, gatewayPriorityCompose) >= 0
}

// firstNetworkFix adds a network with the exit, whose name sorts first. That works with every version of Docker. The name
// derives from the container's network, so only containers that reach each other already will share the new network.
func (m exitMember) firstNetworkFix(state exits.State, s dockerstate.Inspected, withIPv6 bool) string {
	name, options := "a-"+m.network.Name, ""
	if withIPv6 {
		name += "-v6"
		hash := sha256.Sum256([]byte(name))
		options = fmt.Sprintf("--ipv6 --subnet fd%x:%x:%x::/64 ", hash[:1], hash[1:3], hash[3:5]) // Docker 26 picks no IPv6 subnet.
	}
	for other := range s.NetworkSettings.Networks {
		if other < name {
			name = "0" + name[1:]
		}
	}
	attach := fmt.Sprintf("type `docker network connect %s %s`, also whenever you create that container again", name, m.name())
	if m.service(s) != "" {
		attach = m.editService(s, "the external network "+name+" too")
	}
	if slices.ContainsFunc(state.Networks, func(n exits.Network) bool { return n.Name == compose.NetworkName(name) }) {
		return attach
	}
	return fmt.Sprintf("add a network whose name sorts first: `docker network create %s%s && stellar docker connect %[2]s`; "+
		"then, on a server: `stellar network set %s --exit %s`; then %s", options, name, compose.NetworkName(name), m.network.Exit, attach)
}
