package bench

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// result is a target with the worst of its rows.
type result struct {
	target
	section string
	source  string // name of the worst row
	worst   Row
}

// results returns a result for each target whose section is in the report. A row that is
// missing from such a section, or has no figure, is an error: its floor would pass unchecked.
func (r Report) results() (all []result, err error) {
	rows := r.rowsByName()
	for _, t := range targets {
		res := result{target: t}
		res.section, _, _ = strings.Cut(t.sources[0], ":")
		if !slices.ContainsFunc(r.Sections, func(s Section) bool { return s.Name == res.section }) {
			continue
		}
		for _, name := range t.sources {
			switch row := rows[name]; {
			case row.N == 0 || row.P50 <= 0 && t.Floor != 0:
				err = errors.Join(err, fmt.Errorf("not measured: %s", name))
			case res.source == "" || (row.P50 > res.worst.P50) == t.Less:
				res.source, res.worst = name, row
			}
		}
		if res.source != "" {
			all = append(all, res)
		}
	}
	return all, err
}

// measured writes the worst figure. It adds digits where rounding would make a miss look like the bound itself.
func (r result) measured() string {
	text := Figure(r.worst.P50, r.worst.Unit)
	for _, bound := range []float64{r.Floor, r.Goal} {
		if !r.meets(r.worst.P50, bound) && fmt.Sprintf("%.2f", r.worst.P50) == fmt.Sprintf("%.2f", bound) {
			return fmt.Sprintf("%.4f", r.worst.P50) + strings.TrimLeft(text, "0123456789.")
		}
	}
	return text
}

func (r result) floor() string { return r.verdict(r.worst.P50, r.Floor, r.worst.Unit) }
func (r result) goal() string  { return r.verdict(r.worst.P50, r.Goal, r.worst.Unit) }

// Verdicts prints the floors and goals of the measured sections. The error names each floor
// that was missed or not measured.
func (r Report) Verdicts(w io.Writer) error {
	results, err := r.results()
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "SECTION\tMEASURE\tWORST\tFLOOR\tGOAL")
	for _, res := range results {
		got := res.measured()
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", res.section, res.label, got, res.floor(), res.goal())
		if !res.meets(res.worst.P50, res.Floor) {
			err = errors.Join(err, fmt.Errorf("%s is %s; floor %s", res.source, got, res.floor()))
		}
	}
	return errors.Join(err, tw.Flush())
}
