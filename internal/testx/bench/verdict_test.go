package bench

import (
	"strings"
	"testing"
)

func TestVerdicts(t *testing.T) {
	t.Parallel()
	ratio := func(command string, v float64) Row {
		return Row{What: command + ": the bridge's added time / the label's", N: 100, Unit: "×", P50: v}
	}
	others := []Row{ratio("ctr, one", 9), ratio("ctr, 16 at once", 9), ratio("nerdctl, 16 at once", 9)}
	for _, tc := range []struct {
		name          string
		row           Row
		output, fails string
	}{
		{"goal met", ratio("nerdctl, one", 6), "6× ≥ 3×: met ≥ 4×: met", ""},
		{"goal missed", ratio("nerdctl, one", 3), "3× ≥ 3×: met ≥ 4×: missed", ""},
		{"goal barely missed", ratio("nerdctl, one", 3.998), "3.9980× ≥ 3×: met ≥ 4×: missed", ""},
		{"floor missed", ratio("nerdctl, one", 2), "2× ≥ 3×: missed", "the label's is 2×; floor ≥ 3×: missed"},
		{"row renamed", ratio("nerdctl, alone", 6), "", "not measured: Commands: nerdctl, one"},
		{"no samples", ratio("nerdctl, one", 0), "", "not measured: Commands: nerdctl, one"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out strings.Builder
			err := Report{Sections: []Section{{Name: "Commands", Rows: append(others, tc.row)}}}.Verdicts(&out)
			if (err != nil) != (tc.fails != "") || err != nil && !strings.Contains(err.Error(), tc.fails) {
				t.Errorf("error %v, want %q", err, tc.fails)
			}
			if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, tc.output) {
				t.Errorf("no %q in:\n%s", tc.output, &out)
			}
		})
	}
}

// TestFloorsAreRatios: a floor is a ratio, and no absolute time has a limit. It warns of a floor
// that leaves the kept figure less than a tenth for noise.
func TestFloorsAreRatios(t *testing.T) {
	t.Parallel()
	kept, err := Read("../../../testdata/bench/last.json")
	if err != nil {
		t.Fatal(err)
	}
	results, err := kept.results()
	if err != nil || len(results) != len(targets) {
		t.Fatalf("%d results for %d targets: %v", len(results), len(targets), err)
	}
	rows := kept.rowsByName()
	for _, r := range results {
		for _, name := range r.sources {
			if !r.meets(rows[name].P50, r.worst.P50) {
				t.Errorf("%s is worse than %s, which counts as the worst", name, r.source)
			}
		}
		noisy := r.worst.P50 * (100 - noise) / 100
		if r.Less {
			noisy = r.worst.P50 * (100 + noise) / 100
		}
		switch {
		case strings.HasSuffix(r.worst.Unit, "s") && !strings.Contains(r.worst.Unit, "/"):
			t.Errorf("%s is an absolute time", r.source)
		case r.Floor != 0 && r.worst.Unit != "×":
			t.Errorf("%s has a floor, but is no ratio", r.source)
		case !r.meets(noisy, r.Floor):
			t.Logf("warning: %s is %g, close to its floor of %g", r.source, r.worst.P50, r.Floor)
		}
	}
}
