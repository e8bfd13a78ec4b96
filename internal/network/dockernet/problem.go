package dockernet

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// problem describes what is wrong with one Docker network or container. The zero value means that nothing is wrong.
type problem struct {
	// message is the whole text, for commands that show one line. cause and fix are its parts, for `stellar check`.
	message, cause, fix string
	// unconnected is true if `stellar docker connect` fixes the problem.
	unconnected bool
	// daemonFailure says why dockerd is unavailable, if the agent cannot create the network for that reason.
	daemonFailure string
}

// problems holds the problems by network name or container ID.
type problems map[string]problem

func problemf(format string, args ...any) problem {
	text := fmt.Sprintf(format, args...)
	return problem{message: text, cause: text}
}

// withFix adds a fix that is a sentence.
func (p problem) withFix(fix string) problem {
	p.message, p.fix = p.cause+"; "+fix, fix
	return p
}

// withCommand adds a fix that consists of one command.
func (p problem) withCommand(command string) problem {
	p.message, p.fix = p.cause+"; type `"+command+"`", command
	return p
}

func (p problem) check() api.Check {
	return api.Check{Name: cause.DockerNetwork, State: api.Warn, Reason: p.message, Problem: p.cause, Fix: p.fix}
}

// unconnectedProblem describes a plain Docker network that could be connected to a Stellar network.
func unconnectedProblem(name, network string) problem {
	p := problemf("Docker's network %s does not reach other machines: it is not connected to the Stellar network %s", name, network)
	p.unconnected = true
	return p.withCommand(connectCommand(name))
}

// uncreatedProblem describes a network that cannot be created while dockerd is unavailable.
func uncreatedProblem(name, daemonFailure, fix string) problem {
	p := problemf("the agent cannot create Docker's network %s: %s", name, daemonFailure)
	p.daemonFailure = daemonFailure
	return p.withFix(fix)
}

// connectCommand returns the command that connects the given networks.
func connectCommand(names ...string) string {
	command := "stellar docker connect"
	for _, name := range names {
		command += " " + shellescape.Quote(name)
	}
	return command
}

// addFailedStarts adds a problem for each container that a conversion could not restart.
func (all problems) addFailedStarts(r record) {
	for id, message := range r.FailedStarts {
		all[id] = problemf("%s", message).withFix(startFix(cmp.Or(r.FailedNames[id], id)))
	}
}

func startFix(container string) string {
	return "fix the cause, and type `docker start " + container + "`"
}

// checks returns a sorted list of status checks. It has one check for all unconnected networks, and one for all networks
// that cannot be created.
func (all problems) checks() (list []api.Check) {
	var unconnected, uncreated []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch p := all[name]; {
		case p.unconnected:
			unconnected = append(unconnected, name)
		case p.daemonFailure != "":
			uncreated = append(uncreated, name)
		default:
			list = append(list, p.check())
		}
	}
	switch {
	case len(unconnected) == 1:
		list = append(list, all[unconnected[0]].check())
	case len(unconnected) > 1:
		p := problemf("Docker's networks %s do not reach other machines: they are not connected to their Stellar networks", strings.Join(unconnected, ", "))
		list = append(list, p.withCommand(connectCommand(unconnected...)).check())
	}
	switch {
	case len(uncreated) == 1:
		list = append(list, all[uncreated[0]].check())
	case len(uncreated) > 1:
		first := all[uncreated[0]]
		p := problemf("the agent cannot create Docker's networks %s: %s", strings.Join(uncreated, ", "), first.daemonFailure)
		list = append(list, p.withFix(first.fix).check())
	}
	slices.SortFunc(list, func(a, b api.Check) int { return cmp.Compare(a.Reason, b.Reason) })
	return slices.Compact(list)
}
