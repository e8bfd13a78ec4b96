//go:build release

package integration

import (
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkTable measures a node, a cluster and its peers and prints one table;
// `make bench` runs it. It takes some minutes. See envReport, envJSON and envQuick.
func BenchmarkTable(b *testing.B) {
	t := newTable(b)
	for _, s := range []struct {
		name  string
		bench func(*testing.B, *table)
	}{
		{"Attach", benchAttachSection}, {"Leases", benchLeaseRate}, {"State", benchState}, {"Node", benchOneNode}, {"Leak", benchLeak},
		{"Ready", benchReady}, {"Strict", benchStrict}, {"Runtime", benchRuntime}, {"Web", benchWeb}, {"Join", benchJoin},
		{"Subnets", benchSubnets}, {"Routes", benchRoutes}, {"Node4k", benchFullNode}, {"Cluster", benchCluster}, {"Followers", benchFollowers},
		{"Throughput", benchThroughput}, {"Realistic", benchRealistic}, {"Idle", benchRealisticIdle},
		{"Filters", benchFilters}, {"Tunnel", benchTunnel}, {"Names", benchNames},
		{"Ports", benchPorts}, {"PortsCompared", benchPortsCompared}, {"Compose", benchCompose}, {"IPv6", benchIPv6},
	} {
		t.section(b, s.name, s.bench)
	}
}

// newTable is an empty table that is published when the benchmark ends.
func newTable(b *testing.B) *table {
	buildAll(b)
	t := &table{commit: commit(b), report: bench.Report{Machine: describeMachine(b)}}
	// Nothing that is begun before is ended after this: what fails below still shows what
	// was measured, and a missed bar makes no node dump its log.
	b.Cleanup(func() { t.publish(b) })
	return t
}

// buildAll builds what sections measure beside the agent, which is built already: all of
// it is of one commit.
func buildAll(b *testing.B) {
	b.Helper()
	runcWrapper(b)
	if err := cniPlugins(); err != nil {
		b.Fatal(err)
	}
}

// baselineRelease is the release that attach latency and memory are compared with.
var baselineRelease = release{commit: "2bc412c"}

// buildBaseline builds baselineRelease and returns the program's path.
func buildBaseline(b *testing.B) string {
	b.Helper()
	defer func() {
		if b.Skipped() { // a skipped benchmark is silent, and its targets would seem to be met
			b.Fail()
		}
	}()
	tell("building release %s …", baselineRelease.commit)
	return baselineRelease.build(b)
}

// benchOneNode measures one node, partly against a node that runs baselineRelease.
func benchOneNode(b *testing.B, t *table) {
	baseline := buildBaseline(b)
	benchByEvents(b, t, baseline)
	n := startBenchNode(b, true, "")
	benchHeld(b, t, n)
	benchCNI(b, t, n)
	_ = n.stopAgent(syscall.SIGTERM)
	benchIdle(b, t, baseline)
}

// section runs a part of the table and keeps its rows under its name.
func (t *table) section(b *testing.B, name string, fn func(*testing.B, *table)) {
	// Each with an end of its own: what one has started does not slow the next.
	b.Run(name, func(b *testing.B) {
		b.ReportMetric(0, "ns/op") // the table says it all
		began, before, start := len(t.Rows), load(), time.Now()
		defer goesOn(name)()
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

// publish prints the table, and fails the benchmark for what
// was missed.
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
	for _, r := range t.misses() {
		if os.Getenv(envReport) == "1" {
			b.Logf("missed: %s: bar %s", r.What, r.Bar)
			continue
		}
		b.Errorf("missed: %s: bar %s", r.What, r.Bar)
	}
}
