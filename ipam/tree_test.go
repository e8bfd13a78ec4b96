package ipam

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func pairs(t *tree[int, int]) map[int]int { return maps.Collect(t.all()) }

// TestTreeAgainstMap runs random operations on a tree and on a map. The pattern
// of keys is part of the draw, since rising, falling and random ones split and
// merge nodes in different ways.
func TestTreeAgainstMap(t *testing.T) {
	t.Parallel()
	type frozen struct {
		tree tree[int, int]
		want map[int]int
	}
	rapid.Check(t, func(t *rapid.T) {
		tr, model := newTree[int, int](cmp.Compare[int]), map[int]int{}
		var snapshots []frozen
		for range rapid.IntRange(1, 40).Draw(t, "rounds") {
			first := rapid.IntRange(0, 2000).Draw(t, "first")
			count := rapid.IntRange(1, 300).Draw(t, "count")
			step := rapid.SampledFrom([]int{1, -1, 7, -13}).Draw(t, "step")
			remove := rapid.Bool().Draw(t, "remove")
			for i := range count {
				k := first + i*step
				_, had := model[k]
				if remove {
					if tr.delete(k) != had {
						t.Fatalf("delete(%d), want %v", k, had)
					}
					delete(model, k)
				} else {
					if tr.set(k, i) != had {
						t.Fatalf("set(%d), want %v", k, had)
					}
					model[k] = i
				}
			}
			if tr.len() != len(model) {
				t.Fatalf("len() = %d, want %d", tr.len(), len(model))
			}
			if rapid.IntRange(0, 3).Draw(t, "snapshot") == 0 {
				snapshots = append(snapshots, frozen{tr.snapshot(), maps.Clone(model)})
			}
			checkFrom(t, &tr, model, rapid.IntRange(-100, 6000).Draw(t, "from"))
		}
		for _, s := range append(snapshots, frozen{tr, model}) {
			if diff := gocmp.Diff(s.want, pairs(&s.tree)); diff != "" {
				t.Fatal(diff)
			}
		}
	})
}

func checkFrom(t *rapid.T, tr *tree[int, int], model map[int]int, from int) {
	var want, got []int
	for _, k := range slices.Sorted(maps.Keys(model)) {
		if k >= from {
			want = append(want, k)
		}
	}
	for k, v := range tr.from(from) {
		if w, ok := tr.get(k); !ok || w != v || model[k] != v {
			t.Fatalf("get(%d) = %d, %v, want %d", k, w, ok, model[k])
		}
		got = append(got, k)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("from(%d): got %d keys, want %d", from, len(got), len(want))
	}
	if _, ok := tr.get(1 << 40); ok {
		t.Fatal("found what was never put")
	}
}

// TestTreeSnapshotIsolated has the race detector prove that writes to a tree
// never touch what a snapshot reads, nor the other way round.
func TestTreeSnapshotIsolated(t *testing.T) {
	t.Parallel()
	tr := newTree[int, int](cmp.Compare[int])
	for i := range 5000 {
		tr.set(i, 0)
	}
	var wg sync.WaitGroup
	for round := 1; round <= 4; round++ {
		s := tr.snapshot()
		wg.Go(func() {
			for range 3 {
				for k, v := range s.all() {
					if v != round-1 {
						t.Errorf("round %d: %d = %d", round, k, v)
						return
					}
				}
			}
			s.set(-1, -1)
			s.delete(17)
		})
		for i := range 5000 {
			tr.set(i, round)
		}
	}
	wg.Wait()
	if _, ok := tr.get(-1); ok {
		t.Error("a snapshot's write is in the tree")
	}
	if _, ok := tr.get(17); !ok {
		t.Error("a snapshot's delete is in the tree")
	}
}

// TestTreeSnapshotBesideReaders has the race detector prove that a snapshot may be taken while others read the tree.
func TestTreeSnapshotBesideReaders(t *testing.T) {
	t.Parallel()
	tr := newTree[int, int](cmp.Compare[int])
	for i := range 1000 {
		tr.set(i, i)
	}
	var wg sync.WaitGroup
	wg.Go(func() { tr.snapshot() })
	for k := range tr.from(500) {
		if v, _ := tr.get(k); v != k {
			t.Errorf("get(%d) = %d", k, v)
		}
	}
	if last, _ := tr.last(); last != 999 || len(pairs(&tr)) != tr.len() {
		t.Errorf("last() = %d, len() = %d", last, tr.len())
	}
	wg.Wait()
}

// TestTreeStopsEarly proves that a consumer may stop a walk at any entry.
func TestTreeStopsEarly(t *testing.T) {
	t.Parallel()
	tr := newTree[int, int](cmp.Compare[int])
	for i := range 1000 {
		tr.set(i, i)
	}
	for stop := range 1000 {
		seen := 0
		for k := range tr.all() {
			seen++
			if k == stop {
				break
			}
		}
		if seen != stop+1 {
			t.Fatalf("saw %d of %d", seen, stop+1)
		}
	}
}
