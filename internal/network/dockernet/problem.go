package dockernet

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/runline"
)

// problem describes what is wrong with one Docker network or container. The zero value means that nothing is wrong.
type problem struct {
	message string
	// unconnected is true if `stellar docker connect` fixes the problem.
	unconnected bool
	// daemonFailure says why dockerd is unavailable, if the agent cannot create the network for that reason.
	daemonFailure string
}

// problems holds the problems by network name or container ID.
type problems map[string]problem

func problemf(format string, args ...any) problem {
	return problem{message: fmt.Sprintf(format, args...)}
}

// unconnectedProblem describes a plain Docker network that could be connected to a Stellar network.
func unconnectedProblem(name, network string) problem {
	p := problemf("Docker's network %s does not reach other machines: it is not connected to the Stellar network %s%s", name, network, connectHint(name))
	p.unconnected = true
	return p
}

// uncreatedProblem describes a network that cannot be created while dockerd is unavailable.
func uncreatedProblem(name, daemonFailure string) problem {
	p := problemf("the agent cannot create Docker's network %s: %s", name, daemonFailure)
	p.daemonFailure = daemonFailure
	return p
}

// connectHint returns a suffix for a problem message. The suffix tells the user to run `stellar docker connect` for the
// given networks.
func connectHint(names ...string) string {
	command := "stellar docker connect"
	for _, name := range names {
		command += " " + runline.Quote(name)
	}
	return "; type `" + command + "`"
}

// addMessages adds a problem for each message.
func (all problems) addMessages(messages map[string]string) {
	for key, message := range messages {
		all[key] = problem{message: message}
	}
}

// messages returns a sorted list of messages. It has one message for all unconnected networks, and one for all networks
// that cannot be created.
func (all problems) messages() []string {
	var list, unconnected, uncreated []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch p := all[name]; {
		case p.unconnected:
			unconnected = append(unconnected, name)
		case p.daemonFailure != "":
			uncreated = append(uncreated, name)
		default:
			list = append(list, p.message)
		}
	}
	switch {
	case len(unconnected) == 1:
		list = append(list, all[unconnected[0]].message)
	case len(unconnected) > 1:
		list = append(list, fmt.Sprintf("Docker's networks %s do not reach other machines: they are not connected to their Stellar networks%s",
			strings.Join(unconnected, ", "), connectHint(unconnected...)))
	}
	switch {
	case len(uncreated) == 1:
		list = append(list, all[uncreated[0]].message)
	case len(uncreated) > 1:
		list = append(list, fmt.Sprintf("the agent cannot create Docker's networks %s: %s", strings.Join(uncreated, ", "), all[uncreated[0]].daemonFailure))
	}
	slices.Sort(list)
	return slices.Compact(list)
}
