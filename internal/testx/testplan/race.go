package main

import (
	"maps"
	"slices"
	"strings"
)

// selectByRace returns the arguments of `go test` for the tests that need the race detector, or for all other tests.
// Together, the two selections have every test. It returns nil if the selection is empty.
func selectByRace(m *module, packages []*pkg, race bool) []string {
	graph := newReferenceGraph(m)
	var paths []string
	wanted, unwanted := map[string]bool{}, map[string]bool{}
	for _, p := range packages {
		tests := graph.needsRace(p)
		if !slices.Contains(slices.Collect(maps.Values(tests)), race) {
			continue
		}
		paths = append(paths, p.ImportPath)
		for name, needsRace := range tests {
			if needsRace == race {
				wanted[name] = true
			} else {
				unwanted[name] = true
			}
		}
	}
	// The flag -skip applies to all packages, so a name that one package wants runs in the other packages too.
	maps.DeleteFunc(unwanted, func(name string, _ bool) bool { return wanted[name] })
	if len(unwanted) == 0 {
		return paths
	}
	skip := "-skip=^(" + strings.Join(slices.Sorted(maps.Keys(unwanted)), "|") + ")$"
	return append([]string{skip}, paths...)
}
