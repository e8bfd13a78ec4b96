package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func sample() Report {
	p99 := 2.5
	return Report{Schema: Schema, Machine: Machine{CPU: "c", Cores: 2, Filesystem: "ext4", FsyncMS: 0.05, Go: "go1"}, Sections: []Section{
		{Name: "A", Time: time.Unix(1700000000, 0).UTC(), Commit: "abc", Rows: []Row{
			{What: "one", N: 4, Unit: "ms", P50: 1.5, P99: &p99, Better: Less, Samples: []float64{1, 1.5, 2, 2.5}},
			{What: "  of that", N: 1, Unit: "×", P50: 2},
			{What: "two", N: 4, Unit: "/s", P50: 200, Better: More, Samples: []float64{200, 201}},
			{What: "  of that", N: 1, Unit: "×", P50: 2},
		}},
		{Name: "B", Time: time.Unix(1700000000, 0).UTC()},
	}}
}

func TestFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f.json")
	if err := sample().Write(path); err != nil {
		t.Fatal(err)
	}
	got, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	want := sample()
	want.Sections[1].Rows = []Row{}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if err := os.WriteFile(path, []byte(`{"schema": 99}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "schema 99") {
		t.Errorf("of another schema: %v", err)
	}
	if err := os.WriteFile(path, []byte(`{"schema": 2, "sections": [{"name": "A", "host": "another"}]}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), `"host"`) {
		t.Errorf("with an unknown field: %v", err)
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	want := []string{"A: one", "A: one: of that", "A: two", "A: two: of that"}
	if diff := cmp.Diff(want, sample().Sections[0].Names()); diff != "" {
		t.Error(diff)
	}
	twice := Section{Name: "A", Rows: []Row{{What: "x"}, {What: "x"}}}
	if diff := cmp.Diff([]string{"A: x", "A: x (2)"}, twice.Names()); diff != "" {
		t.Error(diff)
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	old, fresh := sample(), sample()
	fresh.Sections = []Section{{Name: "B", Commit: "new"}, {Name: "C"}}
	var got []string
	for _, s := range fresh.Merge(old).Sections {
		got = append(got, s.Name+s.Commit)
	}
	if diff := cmp.Diff([]string{"Aabc", "Bnew", "C"}, got); diff != "" {
		t.Error(diff)
	}
	fresh.Machine.CPU = "another"
	merged := fresh.Merge(old)
	if a, b := merged.MachineOf("A").CPU, merged.MachineOf("B").CPU; a != "c" || b != "another" {
		t.Errorf("the kept section is of %q, and the new one of %q", a, b)
	}
	back := Report{Machine: old.Machine}.Merge(merged)
	if a, b := back.Sections[0].Machine, back.MachineOf("B").CPU; a != nil || b != "another" {
		t.Errorf("after a run on the first machine, its section names %v, and the other one %q", a, b)
	}
}

// The table is what benchstat printed of two reports.
func TestChanges(t *testing.T) {
	t.Parallel()
	r := sample()
	var text strings.Builder
	if err := r.Benchstat(&text); err != nil {
		t.Fatal(err)
	}
	if want := "BenchmarkA__one_ 1 1 ms\n"; !strings.HasPrefix(text.String(), want) || strings.Count(text.String(), "\n") != 6 {
		t.Errorf("got %q", text.String())
	}
	for _, tc := range []struct {
		name, ms, rate string
		want           []Change
	}{
		{"as noisy as before", "~", "~", nil},
		{"better", "-40.00%", "+50.00%", []Change{{Name: "A: one", Was: 1, Percent: -40}, {Name: "A: two", Was: 100, Percent: 50}}},
		{"worse", "+40.00%", "-50.00%", []Change{{Name: "A: one", Was: 1, Percent: 40, Worse: true}, {Name: "A: two", Was: 100, Percent: -50, Worse: true}}},
		{"worse within the noise of runs", "+9.00%", "-9.00%", []Change{{Name: "A: one", Was: 1, Percent: 9}, {Name: "A: two", Was: 100, Percent: -9}}},
	} {
		table := ",old.txt,,new.txt,,,\n,ms,CI,ms,CI,vs base,P\nA__one_,1,3%,1.5,2%," + tc.ms + ",p=0.000 n=40\ngeomean,1,,1,,+0.40%,\n\n" +
			",per-s,CI,per-s,CI,vs base,P\nA__two_,100,3%,200,2%," + tc.rate + ",p=0.000 n=40\n"
		got, err := r.Changes(strings.NewReader(table))
		if err != nil {
			t.Fatal(err)
		}
		for i := range got {
			got[i].Row = Row{}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: %s", tc.name, diff)
		}
	}
}

func TestThin(t *testing.T) {
	t.Parallel()
	if diff := cmp.Diff([]float64{1.235, 2}, Thin([]float64{1.23456, 2})); diff != "" {
		t.Error(diff)
	}
	many := make([]float64, 1000)
	for i := range many {
		many[i] = float64(i)
	}
	if got := Thin(many); len(got) != KeptSamples || got[1] != 25 || got[39] != 975 {
		t.Error(got)
	}
}
