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
	Page       string // Markdown for docs/performance.md: the README's table, the chart and all other tables
	Benchmarks string // Markdown for docs/internals/benchmarks.md: the detailed tables
	Headline   string // Markdown for README.md; each of its figures is in Page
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
		Page: r.tables(rows), Benchmarks: r.details(rows), Headline: r.headline(rows), Chart: chart(rows),
	}, nil
}

// sources returns the names of all rows that the page shows.
func sources() (names []string) {
	for _, table := range allTables() {
		for _, f := range table.figures {
			names = append(names, f.sources()...)
		}
	}
	names = append(names, headlineSources()...)
	for _, r := range peerRatios {
		names = append(names, r.sources...)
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
	var names []string
	for _, f := range figures {
		names = append(names, f.source)
	}
	describe := func(m Machine) string { return m.CPU + ", Linux " + m.withoutKernelSuffix().Kernel }
	return "on " + strings.Join(r.machines(names, describe), " and ") + " "
}

func (r Report) tables(rows map[string]Row) string {
	var out strings.Builder
	out.WriteString("Measured on:\n\n")
	for _, m := range r.machines(sources(), func(m Machine) string { return m.withoutKernelSuffix().String() }) {
		fmt.Fprintf(&out, "* %s\n", m)
	}
	out.WriteString("\n## Main figures\n\n" + r.headline(rows))
	out.WriteString("\n## Beside other programs\n\n" + peerRatioTable(rows))
	out.WriteString("\n![Bar chart of Stellar beside Swarm, CNI's plugins and CoreDNS](images/performance.svg)\n")
	for _, table := range page {
		out.WriteString(r.section(table, rows))
	}
	return out.String()
}

// details returns the tables that only docs/internals/benchmarks.md has.
func (r Report) details(rows map[string]Row) string {
	out := "## Traffic with Docker\n\n" + dockerRatioTable(rows)
	for _, table := range detailTables {
		out += r.section(table, rows)
	}
	return out
}

// section returns a table below its heading, as Markdown.
func (r Report) section(t table, rows map[string]Row) string {
	var out strings.Builder
	fmt.Fprintf(&out, "\n## %s\n\n| %s| Stellar | compared with |\n|---|---|---|\n", t.title, r.measuredOn(t.figures))
	for _, f := range t.figures {
		out.WriteString(f.line(rows, tail(rows[f.source])))
	}
	return out.String()
}

// line returns the figure as a line of a Markdown table. suffix follows Stellar's value.
func (f figure) line(rows map[string]Row, suffix string) string {
	row, show := rows[f.source], median
	if f.share {
		show = share
	}
	return fmt.Sprintf("| %s | %s%s | %s |\n", f.label, show(row), suffix, besideText(f.beside, rows, show))
}

// peerRatioTable returns peerRatios as a Markdown table.
func peerRatioTable(rows map[string]Row) string {
	var out strings.Builder
	out.WriteString("| | Stellar | compared with |\n|---|---|---|\n")
	for _, r := range peerRatios {
		fmt.Fprintf(&out, "| %s | %s | %s |\n", r.label, ratioRange(r.sources, rows), r.against)
	}
	return out.String()
}

// ratioRange formats the lowest and the highest of the named ratios.
func ratioRange(names []string, rows map[string]Row) string {
	var values []float64
	for _, name := range names {
		values = append(values, rows[name].P50)
	}
	lowest, highest := fmt.Sprintf("%.2f×", slices.Min(values)), fmt.Sprintf("%.2f×", slices.Max(values))
	if lowest == highest {
		return lowest
	}
	return lowest + " to " + highest
}

// besideText lists the figures with which a figure is compared.
func besideText(baselines []baseline, rows map[string]Row, show func(Row) string) string {
	var texts []string
	for _, b := range baselines {
		texts = append(texts, b.label+": "+show(rows[b.source]))
	}
	return strings.Join(texts, "; ")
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
