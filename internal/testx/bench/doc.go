package bench

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// minTailSamples is the fewest samples whose p99 is not simply their maximum.
const minTailSamples = 100

// Documentation is what a report contributes to the manual.
type Documentation struct {
	Headline   string // Markdown for README.md; each of its figures is in Page
	Page       string // Markdown for docs/limits.md
	Benchmarks string // Markdown for docs/internals/benchmarks.md: the chart and all other tables
	Chart      string // docs/images/performance.svg
}

// Documentation renders the report. A missing or negative figure is an error.
func (r Report) Documentation() (Documentation, error) {
	rows := r.rowsByName()
	if err := checkSources(rows); err != nil {
		return Documentation{}, err
	}
	if _, err := r.results(); err != nil {
		return Documentation{}, err
	}
	return Documentation{
		Headline: r.summary(readmeFigures, rows), Page: r.summary(mainFigures, rows), Benchmarks: r.details(rows), Chart: chart(rows),
	}, nil
}

func sourcesOf(figures []figure) (names []string) {
	for _, f := range figures {
		names = append(names, f.sources()...)
	}
	return names
}

// sources returns the names of all rows that the documentation shows, or that have a target.
func sources() []string {
	names := sourcesOf(mainFigures)
	for _, table := range detailTables {
		names = append(names, sourcesOf(table.figures)...)
	}
	for _, c := range dockerComparisons {
		names = append(names, c.all()...)
	}
	for _, t := range targets {
		names = append(names, t.sources...)
	}
	return names
}

// checkSources reports each unusable source, and the command that measures them again.
func checkSources(rows map[string]Row) error {
	var errs []error
	sections := map[string]bool{}
	for _, name := range sources() {
		switch row := rows[name]; {
		case row.N == 0:
			errs = append(errs, fmt.Errorf("missing row %q", name))
		case row.P50 < 0:
			errs = append(errs, fmt.Errorf("negative row %q: %g", name, row.P50))
		default:
			continue
		}
		section, _, _ := strings.Cut(name, ":")
		sections[section] = true
	}
	if len(errs) == 0 {
		return nil
	}
	pattern := strings.Join(slices.Sorted(maps.Keys(sections)), "|")
	return fmt.Errorf("%w\nrun `make bench SECTION='(%s)'`, then `make bench-keep`", errors.Join(errs...), pattern)
}

// machines returns the machines on which the sources were measured, each once, as describe writes them.
func (r Report) machines(sources []string, describe func(Machine) string) (all []string) {
	for _, name := range sources {
		section, _, _ := strings.Cut(name, ":")
		if text := describe(r.MachineOf(section)); !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}

// measuredOn returns the heading of a table's first column. It names the table's machines if the page has several.
func (r Report) measuredOn(figures []figure) string {
	if len(r.machines(sources(), Machine.String)) == 1 {
		return ""
	}
	describe := func(m Machine) string { return m.CPU + ", Linux " + m.withoutKernelSuffix().Kernel }
	return "on " + strings.Join(r.machines(sourcesOf(figures), describe), " and ") + " "
}

// summary returns a table for users. It names the size of the machines, and shows only medians.
func (r Report) summary(figures []figure, rows map[string]Row) string {
	machines := r.machines(sourcesOf(figures), func(m Machine) string {
		return fmt.Sprintf("%d cores, Linux %s", m.Cores, m.withoutKernelSuffix().Kernel)
	})
	var out strings.Builder
	fmt.Fprintf(&out, "| measured on %s | Stellar |\n|---|---|\n", strings.Join(machines, " and "))
	for _, f := range figures {
		out.WriteString(f.line(rows, ""))
	}
	return out.String()
}

// details returns the machines, the chart and the tables of docs/internals/benchmarks.md.
func (r Report) details(rows map[string]Row) string {
	var out strings.Builder
	out.WriteString("Measured on:\n\n")
	for _, m := range r.machines(sources(), func(m Machine) string { return m.withoutKernelSuffix().String() }) {
		fmt.Fprintf(&out, "* %s\n", m)
	}
	out.WriteString("\n![Bar chart of Stellar beside Swarm, CNI's plugins and CoreDNS](../images/performance.svg)\n")
	for _, t := range detailTables {
		fmt.Fprintf(&out, "\n## %s\n\n| %s| Stellar |\n|---|---|\n", t.title, r.measuredOn(t.figures))
		for _, f := range t.figures {
			out.WriteString(f.line(rows, tail(rows[f.source])))
		}
	}
	out.WriteString("\n## Traffic with Docker\n\n" + dockerRatioTable(rows))
	return out.String()
}

// line returns the figure as a line of a Markdown table. suffix follows Stellar's value.
func (f figure) line(rows map[string]Row, suffix string) string {
	if f.ratios != nil {
		return fmt.Sprintf("| %s | %s than %s |\n", f.label, f.ratioRange(rows), f.against)
	}
	row, show := rows[f.source], median
	if f.share {
		show = share
	}
	texts := []string{show(row) + suffix}
	for _, b := range f.beside {
		texts = append(texts, fmt.Sprintf("%s %s (%s)", comparative(row, rows[b.source]), b.label, show(rows[b.source])))
	}
	return fmt.Sprintf("| %s | %s |\n", f.label, strings.Join(texts, ", "))
}

// comparative says in words how a measurement compares with its baseline. A difference of up to 1% counts as none.
func comparative(row, baseline Row) string {
	higher, lower, equal := "faster than", "slower than", "as fast as"
	if isAmount := row.Unit == "%" || row.Unit == "MB"; isAmount {
		higher, lower, equal = "more than", "less than", "as much as"
	} else if row.Better == Less {
		higher, lower = lower, higher
	}
	switch {
	case math.Abs(row.P50-baseline.P50) <= baseline.P50/100:
		return equal
	case row.P50 > baseline.P50:
		return higher
	}
	return lower
}

// ratioRange says in words how much faster or slower Stellar is, from the worst of the figure's ratios to the best.
func (f figure) ratioRange(rows map[string]Row) string {
	var gains []int // in percent; negative where Stellar is slower
	for _, name := range f.ratios {
		gain := int(math.Round(100 * (rows[name].P50 - 1)))
		if f.ofTimes {
			gain = -gain
		}
		gains = append(gains, gain)
	}
	switch worst, best := slices.Min(gains), slices.Max(gains); {
	case worst >= 0:
		return percentRange(worst, best) + " faster"
	case best <= 0:
		return percentRange(-best, -worst) + " slower"
	default:
		return fmt.Sprintf("from %d%% slower to %d%% faster", -worst, best)
	}
}

func percentRange(low, high int) string {
	if low == high {
		return fmt.Sprintf("%d%%", low)
	}
	return fmt.Sprintf("%d%% to %d%%", low, high)
}

func median(r Row) string { return rounded(r.P50, r.Unit) }

// tail returns the row's p99 as a suffix of its median, or "" if it has too few samples for one.
func tail(r Row) string {
	if r.P99 == nil || r.N < minTailSamples {
		return ""
	}
	return " (p99: " + rounded(*r.P99, r.Unit) + ")"
}

// share writes a percentage as a count, so that one failure in 2,000 is not rounded away.
func share(r Row) string {
	return thousands(int(math.Round(r.P50*float64(r.N)/100))) + " of " + thousands(r.N)
}

// rounded writes v with three significant digits; a count, which has no unit, is exact.
func rounded(v float64, unit string) string {
	var text string
	switch {
	case unit == "":
		return thousands(int(v))
	case v >= 99.95:
		step := math.Pow(10, max(0, math.Floor(math.Log10(v))-2))
		text = thousands(int(math.Round(v/step) * step))
	case v >= 9.995:
		text = fmt.Sprintf("%.1f", v)
	default:
		text = fmt.Sprintf("%.2f", v)
	}
	if unit == "%" || unit == "/s" {
		return text + unit
	}
	return text + " " + unit
}

func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

// Splice replaces what stands between the lines "<!-- bench -->" and "<!-- end -->" of a
// Markdown document.
func Splice(document, text string) (string, error) {
	const begin, end = "<!-- bench -->\n", "<!-- end -->\n"
	head, rest, _ := strings.Cut(document, begin)
	_, foot, ok := strings.Cut(rest, end)
	if !ok {
		return "", fmt.Errorf("no block from %q to %q", begin, end)
	}
	return head + begin + "\n" + text + "\n" + end + foot, nil
}
