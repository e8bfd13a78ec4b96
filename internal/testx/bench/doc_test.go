package bench

import (
	"encoding/xml"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the figures of README.md and docs anew")

// TestDocumentation: the pages, the chart and the README show the figures that were kept.
func TestDocumentation(t *testing.T) {
	t.Parallel()
	const root = "../../.."
	report, err := Read(filepath.Join(root, "testdata/bench/last.json"))
	if err != nil {
		t.Fatal(err)
	}
	doc, err := report.Documentation()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(doc.Headline) {
		if !strings.HasPrefix(line, "| measured on") && !strings.Contains(doc.Page, line) {
			t.Errorf("docs/limits.md lacks the README's line %q: add its figure to mainFigures", line)
		}
	}
	for name, want := range map[string]string{
		"README.md": doc.Headline, "docs/limits.md": doc.Page, "docs/internals/benchmarks.md": doc.Benchmarks, "docs/images/performance.svg": doc.Chart,
	} {
		path := filepath.Join(root, name)
		got, err := os.ReadFile(path)
		if err != nil && !*update {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, ".md") {
			if want, err = Splice(string(got), want); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if *update {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if diff := cmp.Diff(want, string(got)); diff != "" {
			t.Errorf("%s differs from testdata/bench/last.json (run `make generate-docs`):\n%s", name, diff)
		}
	}
}

// complete returns a report with every source of the page, one section for each.
func complete() Report {
	r := Report{Machine: Machine{CPU: "c", Cores: 2, Kernel: "6.1.0-x"}}
	p99 := 2.5
	for _, name := range slices.Compact(slices.Sorted(slices.Values(sources()))) {
		section, what, _ := strings.Cut(name, ": ")
		r.Sections = append(r.Sections, Section{Name: section, Rows: []Row{{What: what, N: 2000, Unit: "ms", P50: 99.95, P99: &p99}}})
	}
	return r
}

func TestRender(t *testing.T) {
	t.Parallel()
	doc, err := complete().Documentation()
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ text, want string }{
		{doc.Headline, "| measured on 2 cores, Linux 6.1.0 |"},
		{doc.Headline, "with the label | 100 ms, as fast as without a network (100 ms), as fast as with CNI's bridge (100 ms) |"},
		{doc.Headline, "| 9895% faster than without Stellar |"},
		{doc.Page, "50 at a time | 1,999 of 2,000, "},
		{doc.Benchmarks, "| DNS queries, 10,000 names | 100 ms (p99: 2.50 ms), as fast as CoreDNS (100 ms) |"},
		{doc.Benchmarks, "| managed network / Swarm | Docker 28 | 99.95× | 99.95× | 99.95× | 99.95× |"},
		{doc.Chart, ">CoreDNS<"},
	} {
		if !strings.Contains(tc.text, tc.want) {
			t.Errorf("no %q in:\n%s", tc.want, tc.text)
		}
	}
	if err := xml.Unmarshal([]byte(doc.Chart), new(struct{})); err != nil {
		t.Errorf("chart: %v", err)
	}
}

// TestRenderMachines: where the sections are of several machines, each table names its own.
func TestRenderMachines(t *testing.T) {
	t.Parallel()
	r := complete()
	for i, s := range r.Sections {
		if s.Name == "Docker" {
			r.Sections[i].Machine = &Machine{CPU: "other", Cores: 4, Kernel: "6.1.0-x"}
		}
	}
	doc, err := r.Documentation()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"* other, 4 cores", "* c, 2 cores", "## Docker 28\n\n| on other, Linux 6.1.0 |", "## Cluster\n\n| on c, Linux 6.1.0 |", "on 2 cores, Linux 6.1.0 and 4 cores, Linux 6.1.0 |"} {
		if text := doc.Page + doc.Benchmarks + doc.Headline; !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func TestRenderRefuses(t *testing.T) {
	t.Parallel()
	missing, negative := complete(), complete()
	missing.Sections = slices.DeleteFunc(missing.Sections, func(s Section) bool { return s.Name == "Idle" || s.Name == "Names" })
	negative.Sections[0].Rows[0].P50 = -0.9
	for want, r := range map[string]Report{"SECTION='(Idle|Names)'": missing, "negative row": negative} {
		if _, err := r.Documentation(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRounded(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		v          float64
		unit, want string
	}{
		{0, "", "0"}, {1441, "", "1,441"}, {0.48, "%", "0.48%"}, {1.031, "ms", "1.03 ms"},
		{9.999, "ms", "10.0 ms"}, {56.4, "MB", "56.4 MB"}, {722.4, "/s", "722/s"}, {39018, "/s", "39,000/s"},
	} {
		if got := rounded(tc.v, tc.unit); got != tc.want {
			t.Errorf("rounded(%v, %q) = %q, want %q", tc.v, tc.unit, got, tc.want)
		}
	}
}

// TestRatioRange also checks that ratios which scatter around 1 do not hide behind their median.
func TestRatioRange(t *testing.T) {
	t.Parallel()
	rows := map[string]Row{"a": {P50: 1.2}, "b": {P50: 0.8}, "c": {P50: 1.201}, "d": {P50: 0.95}}
	for want, f := range map[string]figure{
		"from 20% slower to 20% faster": {ratios: []string{"a", "b", "c"}},
		"20% faster":                    {ratios: []string{"a", "c"}},
		"5% to 20% slower":              {ratios: []string{"b", "d"}},
		"20% slower":                    {ratios: []string{"a"}, ofTimes: true},
	} {
		if got := f.ratioRange(rows); got != want {
			t.Errorf("%+v: got %q, want %q", f, got, want)
		}
	}
}

func TestComparative(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		row  Row
		want string
	}{
		{Row{P50: 110, Unit: "ms", Better: Less}, "slower than"},
		{Row{P50: 90, Unit: "ms", Better: Less}, "faster than"},
		{Row{P50: 110, Unit: "/s", Better: More}, "faster than"},
		{Row{P50: 90, Unit: "Mbit/s", Better: More}, "slower than"},
		{Row{P50: 100.5, Unit: "Mbit/s", Better: More}, "as fast as"},
		{Row{P50: 110, Unit: "%", Better: Less}, "more than"},
		{Row{P50: 90, Unit: "MB", Better: Less}, "less than"},
	} {
		if got := comparative(tc.row, Row{P50: 100}); got != tc.want {
			t.Errorf("%+v beside 100 is %q, want %q", tc.row, got, tc.want)
		}
	}
}

func TestSplice(t *testing.T) {
	t.Parallel()
	const want = "x\n<!-- bench -->\n\nnew\n\n<!-- end -->\ny\n"
	for _, in := range []string{"x\n<!-- bench -->\nold\n<!-- end -->\ny\n", want} {
		if got, err := Splice(in, "new\n"); err != nil || got != want {
			t.Errorf("Splice(%q) = %q, %v", in, got, err)
		}
	}
	for _, bad := range []string{"no block", "<!-- bench -->\n", "<!-- end -->\n"} {
		if _, err := Splice(bad, ""); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
