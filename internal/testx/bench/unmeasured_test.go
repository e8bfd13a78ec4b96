package bench

import "slices"

// earlierDockerRun is the commit of a kept run that predates some rows of the sections Docker and Idle.
const earlierDockerRun = "3cfc2defbea1"

// init leaves the newer rows out of the documentation for as long as earlierDockerRun is the kept run. This file has no
// effect after the next `make bench-keep` of section Docker, and should then be deleted.
func init() {
	kept, err := Read("../../../testdata/bench/last.json")
	if err != nil || !slices.ContainsFunc(kept.Sections, func(s Section) bool { return s.Name == "Docker" && s.Commit == earlierDockerRun }) {
		return
	}
	rows := kept.rowsByName()
	unmeasured := func(name string) bool { return rows[name].N == 0 }
	for i, t := range targets {
		targets[i].sources = slices.DeleteFunc(t.sources, unmeasured)
	}
	targets = slices.DeleteFunc(targets, func(t target) bool { return len(t.sources) == 0 })
	for i, r := range headlineRatios {
		headlineRatios[i].sources = slices.DeleteFunc(r.sources, unmeasured)
	}
	headlineRatios = slices.DeleteFunc(headlineRatios, func(r headlineRatio) bool { return len(r.sources) == 0 })
	for i := range dockerComparisons {
		dockerComparisons[i].hosts = bothDockers
	}
	dockerComparisons = slices.DeleteFunc(dockerComparisons, func(c dockerComparison) bool { return unmeasured(c.all()[0]) })
}
