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

const (
	brokenDoc = brokenDir + "/results.md"
	// updateDocs has TestBroken write brokenDoc.
	updateDocs = "STELLAR_UPDATE_DOCS"
)

// TestBroken applies every set-up of testdata/broken to real nodes, types the commands
// and compares the cause that they name first with the right one. At least 28 of 30
// must be right, none wrong, and nothing may be found where nothing is wrong.
func TestBroken(t *testing.T) {
	t.Parallel()
	list, err := broken.Load(brokenDir)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	outcomes := make([]outcome, len(list.Broken)) // those that were not wanted stay empty
	var wg sync.WaitGroup
	run := func(l *lane) {
		var b *brokenBed
		bed := func() *brokenBed { // made when it is needed
			if b == nil {
				b = newBrokenBed(t, l.mode, l.ipv6, func(c *node) { c.clock(buildShifted(t)) })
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
		if s.Bed == "single" {
			wg.Go(func() {
				t.Run("healthy/"+s.Name, func(t *testing.T) { newSingleBed(t, s.Containers).findsNothing(t, s) })
			})
		}
	}
	wg.Wait()
	outcomes = slices.DeleteFunc(outcomes, func(o outcome) bool { return o.by == nil })
	count := map[string]int{}
	for _, o := range outcomes {
		count[o.verdict()]++
	}
	table := brokenTable(outcomes)
	t.Logf("%d right, %d silent, %d wrong of %d, %d healthy ones, in %s\n%s", count["right"], count["silent"], count["wrong"], len(list.Broken), len(list.Healthy),
		time.Since(began).Round(time.Second), table)
	if len(outcomes) == len(list.Broken) && (count["right"]*30 < 28*len(list.Broken) || count["wrong"] > 0) {
		t.Errorf("%d of %d are right, %d wrong; at least 28 of 30 must be right and none wrong", count["right"], len(list.Broken), count["wrong"])
	}
	if os.Getenv(updateDocs) != "" && len(outcomes) == len(list.Broken) {
		writeBrokenDoc(t, list, outcomes, count)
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
		if s.Bed != "single" {
			l := of(s)
			l.healthy = append(l.healthy, s)
		}
	}
	for i, s := range list.Broken {
		l := of(s)
		l.wrong = append(l.wrong, i)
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
	first, _, _ := strings.Cut(sub, "/")
	whole, _, _ := strings.Cut(name, "/")
	ok, err := regexp.MatchString(first, whole)
	return err != nil || ok
}

// brokenTable is the outcome as people read it.
func brokenTable(outcomes []outcome) string {
	var out strings.Builder
	out.WriteString("| set-up | what is broken | right cause | check | trace | |\n|---|---|---|---|---|---|\n")
	cell := func(o outcome, command string) string {
		code, typed := o.by[command]
		switch {
		case !typed:
			return ""
		case code == "":
			return "–"
		}
		return "`" + code + "`"
	}
	for _, o := range outcomes {
		fmt.Fprintf(&out, "| `%s` | %s | `%s` | %s | %s | %s |\n", o.setup.Name, o.setup.About, o.setup.Code, cell(o, "check"), cell(o, "trace"), o.verdict())
	}
	return out.String()
}

func writeBrokenDoc(t *testing.T, list broken.List, outcomes []outcome, count map[string]int) {
	t.Helper()
	var out strings.Builder
	fmt.Fprintf(&out, `<!-- Made by TestBroken of integration. -->
# Broken set-ups

%d set-ups that are broken on purpose, and the first cause that `+"`stellar check` and `stellar trace`"+` name.
`+"`STELLAR_UPDATE_DOCS=1 go test -tags hashicorpmetrics,grpcnotrace,release -timeout 30m -run '^TestBroken$' ./integration`"+` makes this page.

**%d of %d right, %d silent, %d wrong. %d healthy set-ups: nothing is found in any.**

The test does not type a command whose cell is empty. A dash means that the command names no cause.

%s
## Healthy set-ups

| set-up | what is there |
|---|---|
`, len(list.Broken), count["right"], len(list.Broken), count["silent"], count["wrong"], len(list.Healthy), brokenTable(outcomes))
	for _, s := range list.Healthy {
		fmt.Fprintf(&out, "| `%s` | %s |\n", s.Name, s.About)
	}
	if err := os.WriteFile(brokenDoc, []byte(out.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
