package networks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project"
)

// This file puts the decisions of package project about a connection into words.

// affectedProjects returns the compose projects that have created one of the networks, or have a container in one.
func (r connectRequest) affectedProjects() (names []string) {
	for _, c := range r.candidates {
		names = append(names, c.Project)
	}
	for _, c := range r.containers {
		names = append(names, c.Project)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// planProject adds the record of a compose project to the plan. It returns an error if the connection would join the
// project by accident, or would take the names of a running container.
func (p *connectPlan) planProject(r connectRequest, name string) error {
	command := project.Command{Connect: true, Join: r.join}
	var containers []project.Container
	for _, c := range r.containers {
		if c.Project == name {
			containers = append(containers, project.Container{Container: c.Container, Name: c.Name, Stopped: c.Stopped, InCluster: c.InCluster})
			command.Networks = append(command.Networks, c.Networks...)
		}
	}
	owned := slices.DeleteFunc(slices.Clone(r.candidates), func(c dockernet.Candidate) bool { return c.Project != name || r.ownerOf(c) != name })
	command.OwnNetworks = len(owned) > 0
	shared := project.ForCommand(project.Local(name, r.placements), r.placements, command)

	// A repeated command records a project only if an interrupted command has left that undone.
	addsNetwork := len(command.Networks) > 0 || slices.ContainsFunc(owned, func(c dockernet.Candidate) bool { return c.Changed })
	lacksRecord := command.OwnNetworks && (!shared.Own.Recorded || shared.MarksJoin())
	if !addsNetwork && !lacksRecord {
		return nil
	}
	if node := shared.NeedsJoin(); node != "" {
		return api.Errorf(api.CodeConflict, "the connection would make the project %s of this machine one project with %[1]s on %s", name, node).
			WithHint("to keep unrelated projects apart, give this project's containers the label stellar.io/network=false; " + joinHint)
	}
	connection := shared.Connect(containers)
	if len(connection.Strays) > 0 {
		return r.refuseStray(name, connection.Strays[0], shared.MarksJoin() && command.OwnNetworks)
	}
	if command.OwnNetworks {
		p.placements = append(p.placements, connection.Change)
	}
	p.notices = append(p.notices, serviceNotices(shared, connection)...)
	return nil
}

// composeSettingsNotice returns a notice if the agent creates a Docker network that a compose file declares. The cluster
// does not know the file's settings, and compose does not apply them to an existing network.
func composeSettingsNotice(c dockernet.Candidate, n Network) string {
	ofCompose := n.Project.Name != "" && n.Project.Name != standaloneProject(n.Name)
	if !c.Create || !ofCompose {
		return ""
	}
	return fmt.Sprintf("network %s gets Docker's default settings; if a compose file on this machine declares it with a subnet, IPv6 or driver options, "+
		"or if compose objects to its labels, type `docker network rm %s` before `docker compose up`; the connection stays", c.Name, shellescape.Quote(c.Name))
}

var joinHint = "to make them one project, in which each service's name leads to its containers on all machines: " + api.HintRepeat("--join")

// keepApartHint says how to keep a local project apart from another machine's project of the same name. It does not
// suggest another project name, because compose would then give the services new, empty volumes.
func (r connectRequest) keepApartHint(name string) string {
	network := shellescape.Quote(name + "-" + r.node)
	return fmt.Sprintf("to keep unrelated projects apart, leave this project's networks unconnected, type `docker network create %s && stellar docker connect %[1]s`, "+
		"and add that network as an external one to the services that other machines must reach", network)
}

// refuseStray returns the error for a running container that would lose its names. firstJoin is true if the projects
// are still separate, and may be unrelated.
func (r connectRequest) refuseStray(name string, s project.Stray, firstJoin bool) error {
	homes := cmp.Or(strings.Join(s.Homes, " and "), "another machine")
	if s.Node != "" {
		return api.Errorf(api.CodeConflict, "nothing was connected, because the service %s of project %s belongs to %s, so its container on %s would be removed from DNS", s.Service, name, homes, s.Node).
			WithHint(fmt.Sprintf("in the project's folder on %s, type `stellar compose down %s` to remove that copy, or `stellar compose up -d --join %[2]s` to run both copies with separate data; then repeat the command", s.Node, s.Service))
	}
	hint := fmt.Sprintf("to use the data on %s, type `docker stop %s` here; to use this machine's data, type `stellar compose down %s` in the project's folder on %[1]s; then repeat the command",
		homes, shellescape.Quote(s.Container), s.Service)
	if firstJoin {
		hint = r.keepApartHint(name) + ". If they are one project: " + hint
	}
	return api.Errorf(api.CodeConflict, "nothing was connected, because the service %s of project %s belongs to %s, so the running container %s, which has its own data here, would be removed from DNS",
		s.Service, name, homes, s.Container).WithHint(hint)
}

// serviceNotices tells the user where the names of a project's services will lead.
func serviceNotices(p project.Project, c project.Connection) (notices []string) {
	name := p.Own.Project
	for _, service := range c.Replicas {
		notices = append(notices, fmt.Sprintf("the service %s of project %s is on %s too; its name will lead to the containers of all these machines, also for this machine's clients",
			service, name, strings.Join(c.Homes[service], " and ")))
	}
	for _, service := range c.Elsewhere {
		notices = append(notices, fmt.Sprintf("the service %s of project %s belongs to %s, where this machine's clients will reach it; "+
			"if you start its stopped container here and that container has a writable mount, DNS will not return it", service, name, strings.Join(c.Homes[service], " and ")))
	}
	for _, service := range c.Unclaimed {
		notices = append(notices, fmt.Sprintf("the service %s of project %s is stopped, so it is not assigned to a machine; to use this machine's data, start it here before you start it elsewhere", service, name))
	}
	return notices
}
