//go:build release

package integration

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

// The environment of a benchmark. Everything else is the same in every run, so
// that tables can be compared.
const (
	envJSON  = "STELLAR_BENCH_JSON"  // file that the table is written to as well
	envQuick = "STELLAR_BENCH_QUICK" // 1: a tenth of everything, to see that it works; floors are not enforced
)

// samples are measurements of one thing, in any order.
type samples []float64

func (s *samples) add(d time.Duration) { *s = append(*s, ms(d)) }

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// quantile is the smallest sample that at least the fraction q does not exceed
// (the nearest rank); 0 for no samples.
func (s samples) quantile(q float64) float64 {
	if len(s) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(s))
	rank := int(q * float64(len(sorted)))
	if float64(rank) < q*float64(len(sorted)) {
		rank++
	}
	return sorted[max(rank, 1)-1]
}

type row = bench.Row

// table collects rows. Their floors and goals are in package bench.
type table struct {
	Rows   []row
	commit string // what is measured
	report bench.Report
}

// spread adds a row of the samples. Its P99 is what 99 of 100 are not worse than.
func (t *table) spread(what, unit string, s samples) {
	p99 := s.quantile(0.99)
	r := row{What: what, N: len(s), Unit: unit, P50: s.quantile(0.5), P99: &p99, Better: betterOf(unit), Samples: bench.Thin(s)}
	if r.Better == bench.More {
		p99 = s.quantile(0.01)
	}
	t.Rows = append(t.Rows, r)
}

// value adds a row of one figure that n things together have led to.
func (t *table) value(what, unit string, n int, v float64) {
	t.Rows = append(t.Rows, row{What: what, N: n, Unit: unit, P50: v, Better: betterOf(unit)})
}

// ratio adds a row of the quotient of two medians. Both sides were measured in
// turns, so that what disturbs one disturbs the other.
func (t *table) ratio(what string, over, under samples) {
	v := 0.0
	if m := under.quantile(0.5); m > 0 {
		v = over.quantile(0.5) / m
	}
	t.value(what, "×", min(len(over), len(under)), v)
}

// prefixRows puts a prefix before the names of the rows from the given index on.
func (t *table) prefixRows(from int, prefix string) {
	for i := from; i < len(t.Rows); i++ {
		t.Rows[i].What = prefix + t.Rows[i].What
	}
}

// betterOf returns the direction in which a figure of that unit is better, if the unit tells.
func betterOf(unit string) string {
	switch unit {
	case "/s", "Gbit/s", "Mbit/s", "k packets/s":
		return bench.More
	case "ms", "s", "µs", "MB", "kB/s":
		return bench.Less
	}
	return ""
}

func (t *table) write(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "WHAT\tN\tP50\tP99")
	for _, r := range t.Rows {
		p99 := ""
		if r.P99 != nil {
			p99 = bench.Figure(*r.P99, r.Unit)
		}
		fmt.Fprintf(tw, "%s\t%d\t%s\t%s\n", r.What, r.N, bench.Figure(r.P50, r.Unit), p99)
	}
	return tw.Flush()
}

// scaled is n, or a tenth of it for a quick look.
func scaled(n int) int {
	if os.Getenv(envQuick) == "1" {
		return max(n/10, 1)
	}
	return n
}

// scratch is a directory on the disk that the tests use, gone at the end.
func scratch(b *testing.B) string {
	b.Helper()
	dir, err := filepath.EvalSymlinks(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	return dir
}

// alternate measures the sides in turns, another one first in each round.
func alternate(what string, rounds int, sides ...func() float64) []samples {
	out := make([]samples, len(sides))
	p := newProgress(what+", rounds", rounds)
	for i := range rounds {
		for k := range sides {
			k = (i + k) % len(sides)
			out[k] = append(out[k], sides[k]())
		}
		p.done(i + 1)
	}
	return out
}

func TestTable(t *testing.T) {
	t.Parallel()
	var out table
	out.spread("time", "ms", samples{1, 2, 3, 4})
	out.spread("nothing measured", "ms", nil)
	out.ratio("twice", samples{4}, samples{2})
	out.spread("rate", "/s", samples{1, 2, 3, 4})
	out.value("plain", "MB", 1, 12.25)
	var got strings.Builder
	if err := out.write(&got); err != nil {
		t.Fatal(err)
	}
	const want = `WHAT              N  P50       P99
time              4  2 ms      4 ms
nothing measured  0  0 ms      0 ms
twice             1  2×
rate              4  2 /s      1 /s
plain             1  12.25 MB
`
	if squeeze(got.String()) != squeeze(want) {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
	for i, want := range []string{bench.Less, bench.Less, "", bench.More, bench.Less} {
		if out.Rows[i].Better != want {
			t.Errorf("%s: better is %q, want %q", out.Rows[i].What, out.Rows[i].Better, want)
		}
	}
}

func squeeze(s string) string { return strings.Join(strings.Fields(s), " ") }

func TestQuantile(t *testing.T) {
	t.Parallel()
	s := make(samples, 0, 200)
	for i := range 200 {
		s = append(s, float64(200-i))
	}
	for _, tc := range []struct{ q, want float64 }{{0.5, 100}, {0.99, 198}, {1, 200}, {0, 1}} {
		if got := s.quantile(tc.q); got != tc.want {
			t.Errorf("quantile %v = %v, want %v", tc.q, got, tc.want)
		}
	}
}
