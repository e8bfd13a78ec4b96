//go:build release

package integration

import (
	"fmt"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTable measures a node, a cluster and its peers and prints one table;
// `make bench` runs it. A section needs a floor or a figure in the documentation. See envJSON
// and envQuick.
func BenchmarkTable(b *testing.B) {
	t := newTable(b)
	for _, s := range []struct {
		name  string
		bench func(*testing.B, *table)
	}{
		{"Followers", benchFollowers}, {"Realistic", benchRealistic}, {"Idle", benchIdle},
		{"Names", benchNames}, {"Docker", benchDocker}, {"Visitor", benchVisitor},
		// These sections start thousands of containers in bursts, which is the heaviest load on the machine. They come
		// last, so that a failure of the machine under that load costs no other section's results.
		{"Commands", benchCommands}, {"Ready", benchReady},
	} {
		t.section(b, s.name, s.bench)
	}
}

// newTable is an empty table that is published when the benchmark ends.
func newTable(b *testing.B) *table {
	t := &table{commit: commit(b), report: bench.Report{Machine: describeMachine(b)}}
	// Nothing that is begun before is ended after this: what fails below still shows what
	// was measured, and a missed floor makes no node dump its log.
	b.Cleanup(func() { t.publish(b) })
	return t
}

// section runs a part of the table and keeps its rows under its name.
func (t *table) section(b *testing.B, name string, fn func(*testing.B, *table)) {
	// Each with an end of its own: what one has started does not slow the next.
	b.Run(name, func(b *testing.B) {
		b.ReportMetric(0, "ns/op") // the table says it all
		began, before, start := len(t.Rows), load(), time.Now()
		defer goesOn(name)()
		defer func() {
			if b.Skipped() { // a skipped benchmark is silent, and its floors would seem to be met
				b.Fail()
			}
		}()
		fn(b, t)
		t.report.Sections = append(t.report.Sections, bench.Section{
			Name: name, Time: start.UTC().Truncate(time.Second), Commit: t.commit, Seconds: math.Round(time.Since(start).Seconds()),
			Load: before + " → " + load(), Quick: os.Getenv(envQuick) == "1", Rows: slices.Clone(t.Rows[began:]),
		})
		t.save(b) // what follows may be interrupted
	})
}

// save writes the file, if one is asked for.
func (t *table) save(b *testing.B) {
	if path := os.Getenv(envJSON); path != "" {
		if err := t.report.Write(path); err != nil {
			b.Error(err)
		}
	}
}

// publish prints the table and the verdicts, and fails the benchmark if a floor was missed.
func (t *table) publish(b *testing.B) {
	b.Helper()
	if len(t.report.Sections) == 0 && !b.Failed() {
		b.Error("nothing was measured: the sections are those in BenchmarkTable")
		return
	}
	fmt.Printf("\nmachine: %s\n", t.report.Machine)
	for _, s := range t.report.Sections {
		fmt.Printf("%s: load %s over 1, 5 and 15 minutes, %.0f s\n", s.Name, s.Load, s.Seconds)
	}
	if b.Failed() {
		fmt.Println("INCOMPLETE: something failed, see below")
	}
	if err := t.write(os.Stdout); err != nil {
		b.Error(err)
	}
	fmt.Println()
	if err := t.report.Verdicts(os.Stdout); err != nil && os.Getenv(envQuick) != "1" {
		b.Error(err)
	}
}
