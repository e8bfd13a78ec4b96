//go:build release

package integration

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/broken"
)

// TestBroken applies every set-up of testdata/broken to real nodes, types the commands
// and compares the cause that they name first with the right one. At least 28 of 30
// must be right, none wrong, and nothing may be found where nothing is wrong. Each fix that is a
// command must let the user's traffic pass, and open nothing else.
func TestBroken(t *testing.T) {
	t.Parallel()
	list, err := broken.Load(brokenDir)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	outcomes := make([]outcome, len(list.Broken)) // those that were not wanted stay empty
	var wg sync.WaitGroup
	setsClock := func(i int) bool {
		return wanted(t, list.Broken[i].Name) && strings.Contains(list.Broken[i].Break, "$CLOCK")
	}
	run := func(l *lane) {
		var b *brokenBed
		bed := func() *brokenBed { // made when it is needed
			if b == nil {
				b = newBrokenBed(t, l.mode, l.ipv6, func(c *node) {
					if slices.ContainsFunc(l.wrong, setsClock) { // That needs another build of the agent.
						c.clock(buildShifted(t))
					}
				})
				b.healthy(t)
				b.allNodes(t)
				t.Logf("a bed of mode %q stands after %s", l.mode, time.Since(began).Round(time.Second))
			}
			return b
		}
		for _, s := range l.healthy {
			if wanted(t, "healthy/"+s.Name) {
				b := bed()
				t.Run("healthy/"+s.Name, func(t *testing.T) { b.findsNothing(t, s) })
			}
		}
		for _, i := range l.wrong {
			if s := list.Broken[i]; wanted(t, s.Name) {
				b := bed()
				t.Run(s.Name, func(t *testing.T) { outcomes[i] = b.judges(t, s) })
			}
		}
	}
	for _, l := range lanes(list) {
		wg.Go(func() { run(l) })
	}
	for _, s := range list.Healthy {
		if s.Bed == broken.SingleBed {
			wg.Go(func() {
				t.Run("healthy/"+s.Name, func(t *testing.T) { newSingleBed(t, s.Containers).findsNothing(t, s) })
			})
		}
	}
	wg.Go(func() {
		for _, s := range list.Healthy {
			if s.Bed == broken.DockerBed {
				t.Run("healthy/"+s.Name, func(t *testing.T) { newBrokenDockerBed(t, s).findsNothing(t, s) })
			}
		}
	})
	dockerBeds := make(chan struct{}, 2) // limits how many run at once
	for i, s := range list.Broken {
		if s.Bed == broken.DockerBed {
			wg.Go(func() {
				dockerBeds <- struct{}{}
				defer func() { <-dockerBeds }()
				t.Run(s.Name, func(t *testing.T) { outcomes[i] = newBrokenDockerBed(t, s).judges(t, s) })
			})
		}
	}
	wg.Wait()
	outcomes = slices.DeleteFunc(outcomes, func(o outcome) bool { return o.by == nil })
	count := map[string]int{}
	for _, o := range outcomes {
		count[o.verdict()]++
	}
	t.Logf("%d right, %d silent, %d wrong of %d, %d healthy ones, in %s", count["right"], count["silent"], count["wrong"], len(list.Broken), len(list.Healthy),
		time.Since(began).Round(time.Second))
	if len(outcomes) == len(list.Broken) && (count["right"]*30 < 28*len(list.Broken) || count["wrong"] > 0) {
		t.Errorf("%d of %d are right, %d wrong; at least 28 of 30 must be right and none wrong", count["right"], len(list.Broken), count["wrong"])
	}
	if os.Getenv(updateDocs) != "" {
		writeBrokenDoc(t, list, outcomes)
	}
}

// lane is what one bed is used for: healthy set-ups, and broken ones by their places.
type lane struct {
	mode    string
	ipv6    bool
	healthy []broken.Setup
	wrong   []int
}

// lanes shares the set-ups out to beds that are used beside each other: most of the time
// an agent, or the test, waits.
func lanes(list broken.List) []*lane {
	const perBed = 25
	var all []*lane
	last := map[string]*lane{} // by kind of bed
	of := func(s broken.Setup) *lane {
		kind := fmt.Sprint(s.Mode, s.IPv6)
		if l := last[kind]; l == nil || len(l.wrong)+len(l.healthy) >= perBed {
			last[kind] = &lane{mode: s.Mode, ipv6: s.IPv6}
			all = append(all, last[kind])
		}
		return last[kind]
	}
	for _, s := range list.Healthy {
		if s.Bed == "" {
			l := of(s)
			l.healthy = append(l.healthy, s)
		}
	}
	for i, s := range list.Broken {
		if s.Bed == "" {
			l := of(s)
			l.wrong = append(l.wrong, i)
		}
	}
	return all
}

// wanted reports whether -run asks for a subtest, for which a bed would be made.
func wanted(t *testing.T, name string) bool {
	t.Helper()
	_, sub, some := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	if !some {
		return true
	}
	patterns, parts := strings.Split(sub, "/"), strings.Split(name, "/")
	for i := range min(len(patterns), len(parts)) {
		if ok, err := regexp.MatchString(patterns[i], parts[i]); err == nil && !ok {
			return false
		}
	}
	return true
}
