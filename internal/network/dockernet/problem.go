package dockernet

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/runline"
)

// connectHint ends the problem of plain networks that `stellar docker connect` can connect.
func connectHint(names ...string) string {
	command := "stellar docker connect"
	for _, name := range names {
		command += " " + runline.Quote(name)
	}
	return "; type `" + command + "`"
}

// cannotCreate begins the problem of a network that is missing while dockerd does not answer. The reason follows.
func cannotCreate(name string) string {
	return "the agent cannot create Docker's network " + name + ": "
}

// mergeProblems turns the problems, which are keyed by network name, into a sorted list. Networks that are merely not
// connected share one entry, and so do the networks that wait for dockerd.
func mergeProblems(byName map[string]string) []string {
	var unconnected, uncreated []string
	var daemonProblem string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if strings.HasSuffix(byName[name], connectHint(name)) {
			unconnected = append(unconnected, name)
		} else if reason, ok := strings.CutPrefix(byName[name], cannotCreate(name)); ok {
			uncreated, daemonProblem = append(uncreated, name), reason
		}
	}
	merged := maps.Clone(byName)
	merge := func(names []string, format, ending string) {
		if len(names) < 2 {
			return
		}
		for _, name := range names {
			merged[name] = fmt.Sprintf(format, strings.Join(names, ", ")) + ending
		}
	}
	merge(unconnected, "Docker's networks %s do not reach other machines: they are not connected to their Stellar networks", connectHint(unconnected...))
	merge(uncreated, "the agent cannot create Docker's networks %s: ", daemonProblem)
	return slices.Compact(slices.Sorted(maps.Values(merged)))
}
