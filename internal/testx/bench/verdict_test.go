package bench

import (
	"strings"
	"testing"
)

func TestVerdicts(t *testing.T) {
	t.Parallel()
	ratio := func(mode string, v float64) Row {
		return Row{What: "CNI / (own part + lease), mode " + mode, N: 100, Unit: "×", P50: v}
	}
	for _, tc := range []struct {
		name          string
		rows          []Row
		output, fails string
	}{
		{"goal met", []Row{ratio("bridge", 6), ratio("routed", 7)}, "6× ≥ 4×: met ≥ 5×: met", ""},
		{"goal missed", []Row{ratio("bridge", 6), ratio("routed", 4)}, "4× ≥ 4×: met ≥ 5×: missed", ""},
		{"goal barely missed", []Row{ratio("bridge", 6), ratio("routed", 4.998)}, "4.9980× ≥ 4×: met ≥ 5×: missed", ""},
		{"floor missed", []Row{ratio("bridge", 3), ratio("routed", 6)}, "3× ≥ 4×: missed", "mode bridge is 3×; floor ≥ 4×: missed"},
		{"row renamed", []Row{ratio("bridge", 6), ratio("l3", 6)}, "", "not measured: Attach: CNI / (own part + lease), mode routed"},
		{"no samples", []Row{ratio("bridge", 0), ratio("routed", 6)}, "", "not measured: Attach: CNI / (own part + lease), mode bridge"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out strings.Builder
			err := Report{Sections: []Section{{Name: "Attach", Rows: append(tc.rows, ratio("routed"+fast, 6))}}}.Verdicts(&out)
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
	for _, r := range results {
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
