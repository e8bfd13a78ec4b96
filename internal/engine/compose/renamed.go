package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
)

// An exit belongs to a network's name, and compose derives that name from the project's folder. So a renamed project gets
// a network without the exit. `stellar compose up` and `stellar check` both warn of that.

// Successor is a project on this machine that may be an earlier project under a new name.
type Successor struct {
	Project       string
	Directory     string   // the project's folder, or "" if it is unknown
	Services      []string // sorted
	Networks      []string // the engine's names, such as post_default
	PlainNetworks []string // those of Networks that Docker has, and that are not connected
}

// LostExit is an exit that has stayed with the network of a project's former name.
type LostExit struct {
	Project, FormerProject string
	Network, FormerNetwork string // Stellar's names
	Node                   string // the exit
	PlainNetwork           string // Docker's name of Network, if the user must connect it first
}

// LostExits returns the exits that s would use under the name of another project of this machine. networks must include
// each network with an exit.
func (s Successor) LostExits(placements []api.Placement, networks []api.Network) (lost []LostExit) {
	for _, former := range placements {
		if !s.replaces(former) {
			continue
		}
		for _, name := range union(s.Networks) {
			key, isOwn := strings.CutPrefix(name, s.Project+"_")
			before, _ := NetworkNamed(networks, NetworkName(former.Project+"_"+key))
			now, _ := NetworkNamed(networks, NetworkName(name))
			hasUnusedExit := before.Exit != "" && before.Used == 0
			if !isOwn || !hasUnusedExit || now.Exit != "" {
				continue
			}
			exit := LostExit{
				Project: s.Project, FormerProject: former.Project,
				Network: NetworkName(name), FormerNetwork: before.Name, Node: before.Exit,
			}
			if slices.Contains(s.PlainNetworks, name) {
				exit.PlainNetwork = name
			}
			lost = append(lost, exit)
		}
	}
	return lost
}

// replaces reports whether another project of this machine has the same services, and no folder of its own any more.
func (s Successor) replaces(former api.Placement) bool {
	if !former.Local || former.Project == s.Project || !slices.Equal(former.Services, s.Services) {
		return false
	}
	files := cmp.Or(former.Source, &api.ProjectSource{}).Docker
	return files == nil || files.Directory == s.Directory || IsMissing(files.Directory)
}

// Message describes the problem.
func (e LostExit) Message() string {
	return fmt.Sprintf("project %s has the same services as project %s, but reaches the internet from this machine's address: "+
		"the exit %s has stayed with network %s, which no container uses", e.Project, e.FormerProject, e.Node, e.FormerNetwork)
}

// Fix moves the exit. server is "a server", or names one as in "node alpha".
func (e LostExit) Fix(server string) string {
	move := fmt.Sprintf("on %s: stellar network set %s --exit %s && stellar network set %s --exit none",
		server, e.Network, e.Node, e.FormerNetwork)
	if e.PlainNetwork != "" {
		move = "stellar docker connect " + shellescape.Quote(e.PlainNetwork) + "; then " + move
	}
	return "if you have renamed the project: " + move
}

// WarnOfLostExits warns if the project seems to be renamed, and its exit has stayed behind. Call it after Select. networks
// are those that the command needs, and directory is the project's folder or "".
func (c *Cluster) WarnOfLostExits(networks []Network, existing []api.Network, directory string) {
	s := Successor{Project: c.Plan.Project, Directory: directory, Services: c.Local.own.Services}
	for _, n := range networks {
		s.Networks = append(s.Networks, n.Source)
	}
	for _, exit := range s.LostExits(c.Local.all, existing) {
		c.Env.Warn("%s; %s", exit.Message(), exit.Fix("a control node"))
	}
}
