package dockernet

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/runline"
)

// connectHint returns a suffix for a problem message. The suffix tells the user to run `stellar docker connect` for the
// given networks.
func connectHint(names ...string) string {
	command := "stellar docker connect"
	for _, name := range names {
		command += " " + runline.Quote(name)
	}
	return "; type `" + command + "`"
}

// cannotCreate returns the prefix of the message for a network that cannot be created while dockerd is unavailable. The
// caller appends the reason.
func cannotCreate(name string) string {
	return "the agent cannot create Docker's network " + name + ": "
}

// mergeProblems converts a map of per-network problem messages to a sorted list. It combines all "not connected"
// messages into one entry, and combines all "cannot create" messages into another entry.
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
