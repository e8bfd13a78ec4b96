// Package plainnet finds containers that would share a network on one Docker host, but do not reach each other because
// that network is a plain Docker network on one of their machines. `stellar check` and `stellar trace` both use it, so
// they suggest the same fix. It does no I/O.
package plainnet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/engine/compose"
)

// Container is a container of any engine. Only Docker's containers have plain networks.
type Container = api.ContainerNetworks

// Containers are the known containers of all machines.
type Containers []Container

// Of returns the containers of a list. A service that is assigned to a machine but has no container there counts as a
// stopped container.
func Of(list api.ServiceList) Containers {
	all := Containers(slices.Clone(list.DockerContainers))
	type key struct{ node, id string }
	listed := map[key]bool{}
	for _, c := range all {
		listed[key{c.Node, c.Container}] = c.Container != ""
	}
	for _, s := range list.Items {
		if s.Project == "" || listed[key{s.Node, s.Container}] {
			continue
		}
		all = append(all, Container{
			Node: s.Node, Name: s.Name, Namespace: s.Namespace, Container: s.Container,
			Project: s.Project, Service: s.Service, Running: s.State == api.ServiceRunning, Networks: s.Networks,
		})
	}
	return all
}

// Find returns the container with the given ID on a node.
func (all Containers) Find(node, id string) (Container, bool) {
	i := slices.IndexFunc(all, func(c Container) bool { return c.Node == node && c.Container == id })
	if i < 0 || id == "" {
		return Container{}, false
	}
	return all[i], true
}

// Gap is a network that two containers lack because it is not connected to the cluster.
type Gap struct {
	Client, Server Container
	Network        string // Docker's name of the network
	// Plain is the container on whose machine the network is plain. If BothPlain is true, it is the client.
	Plain     Container
	BothPlain bool
	join      bool // connecting the network makes one project of two
}

// Between returns the network that a client lacks to reach a server. It returns false if the containers already share
// a network, if they would share none on one host, or if they belong to independent stacks with the same name.
func (all Containers) Between(client, server Container) (Gap, bool) {
	canConnect := func(c Container) bool { return c.Running && !c.OptedOut }
	if !canConnect(client) || !canConnect(server) {
		return Gap{}, false
	}
	possible := candidates(client, server)
	if len(possible) == 0 || Shared(client.Networks, server.Networks) != "" || all.hasOwnCopy(client, server) {
		return Gap{}, false
	}
	var found []Gap
	for _, g := range possible {
		owner := all.ownerOf(g.Network)
		isOwn := sameProject(client, server) && owner == client.Project
		switch {
		case isOwn:
			g.join = true
			return g, true // The project's own network opens the least.
		case g.BothPlain:
			// Networks such as "proxy" often have one name on unrelated machines.
		case owner != "" && all.runsTwice(owner, client.Node, server.Node):
		default:
			g.join = owner != "" || sameProject(client, server)
			found = append(found, g)
		}
	}
	if len(found) == 0 {
		return Gap{}, false
	}
	return found[0], true
}

// candidates returns a Gap for each plain network of one container that the other container has under the same name.
func candidates(client, server Container) (gaps []Gap) {
	for _, name := range client.PlainNetworks {
		bothPlain := client.Node != server.Node && slices.Contains(server.PlainNetworks, name)
		if bothPlain || slices.Contains(server.Networks, compose.NetworkName(name)) {
			gaps = append(gaps, Gap{Client: client, Server: server, Network: name, Plain: client, BothPlain: bothPlain})
		}
	}
	for _, name := range server.PlainNetworks {
		if slices.Contains(client.Networks, compose.NetworkName(name)) {
			gaps = append(gaps, Gap{Client: client, Server: server, Network: name, Plain: server})
		}
	}
	return gaps
}

// hasOwnCopy reports whether the client's project has the server's service on the client's machine too. A stopped copy
// counts, because a connection could lead the client to another stack's data.
func (all Containers) hasOwnCopy(client, server Container) bool {
	return sameProject(client, server) && client.Node != server.Node && all.hasService(client.Node, server)
}

// runsTwice reports whether two different machines both have one of the project's services.
func (all Containers) runsTwice(project, node, otherNode string) bool {
	return node != otherNode && slices.ContainsFunc(all, func(c Container) bool {
		return c.Node == node && c.Project == project && all.hasService(otherNode, c)
	})
}

// hasService reports whether a node has a container with the same project and service as like.
func (all Containers) hasService(node string, like Container) bool {
	return like.Service != "" && slices.ContainsFunc(all, func(c Container) bool {
		return c.Node == node && c.Project == like.Project && c.Service == like.Service
	})
}

// ownerOf returns the project for which compose has named a network PROJECT_NETWORK, or "".
func (all Containers) ownerOf(network string) (project string) {
	for _, c := range all {
		if len(c.Project) > len(project) && strings.HasPrefix(network, c.Project+"_") {
			project = c.Project
		}
	}
	return project
}

// InProjects returns the gaps between two services of one project whose network is in the cluster on one machine and
// plain on the other. Such a gap is a fault only if the client depends on the server. The result is sorted.
func (all Containers) InProjects() (gaps []Gap) {
	byProject := map[string][]Container{}
	for _, c := range all {
		if c.Service != "" {
			byProject[c.Project] = append(byProject[c.Project], c)
		}
	}
	for _, containers := range byProject {
		for _, client := range containers {
			gaps = append(gaps, all.gapsOf(client, containers)...)
		}
	}
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Client.Name, b.Client.Name), cmp.Compare(a.Client.Node, b.Client.Node),
			cmp.Compare(a.Server.Name, b.Server.Name), cmp.Compare(a.Server.Node, b.Server.Node))
	})
	return gaps
}

// gapsOf returns a client's gaps to the services of its project. It omits a service that the client reaches on a third
// machine.
func (all Containers) gapsOf(client Container, project []Container) (gaps []Gap) {
	reached := map[string]bool{}
	for _, server := range project {
		if server.Running && Shared(client.Networks, server.Networks) != "" {
			reached[server.Service] = true
		}
	}
	for _, server := range project {
		if server.Node == client.Node || reached[server.Service] {
			continue
		}
		if g, ok := all.Between(client, server); ok && !g.BothPlain {
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// Cause says where the network is plain.
func (g Gap) Cause() string {
	nodes := g.Plain.Node
	if g.BothPlain {
		nodes += " and " + g.Server.Node
	}
	return fmt.Sprintf("Docker's network %s on %s is not connected to the cluster", g.Network, nodes)
}

// Fix returns the commands that close the gap, each with its node.
func (g Gap) Fix() string {
	connect := "stellar docker connect " + shellescape.Quote(g.Network)
	last := connect
	if g.join {
		last += " --join"
	}
	fix := "on node " + g.Plain.Node + ": " + last
	if g.BothPlain {
		fix = "on node " + g.Server.Node + ": " + connect + "; then " + fix
	}
	return hint.Checked(fix)
}

// Shared returns the first network that is in both lists, or "".
func Shared(networks, others []string) string {
	for _, name := range networks {
		if slices.Contains(others, name) {
			return name
		}
	}
	return ""
}

func sameProject(a, b Container) bool { return a.Project != "" && a.Project == b.Project }
