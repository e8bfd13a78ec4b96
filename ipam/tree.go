package ipam

import (
	"iter"

	"github.com/tidwall/btree"
)

// tree is an ordered map that can be copied in O(1), because its nodes are copied on the first write after a snapshot.
// A snapshot therefore does not stop Apply, however large the state is, and has the same order on every node.
//
// Any number of goroutines may read a tree while none writes it. The library's locks are off, because loops over a tree
// also read that tree.
type tree[K, V any] struct {
	entries btree.BTreeG[treeEntry[K, V]]
	cmp     func(a, b K) int
}

type treeEntry[K, V any] struct {
	key   K
	value V
}

func newTree[K, V any](cmp func(a, b K) int) tree[K, V] {
	less := func(a, b treeEntry[K, V]) bool { return cmp(a.key, b.key) < 0 }
	return tree[K, V]{entries: *btree.NewBTreeGOptions(less, btree.Options{NoLocks: true}), cmp: cmp}
}

// snapshot returns a copy of t in O(1). Both may be written afterwards, each by its own goroutine.
//
// snapshot changes the ID by which t recognizes its own nodes. It may run beside reads of t, which ignore that ID, but
// not beside a write or another snapshot.
func (t *tree[K, V]) snapshot() tree[K, V] {
	return tree[K, V]{entries: *t.entries.Copy(), cmp: t.cmp}
}

func (t *tree[K, V]) len() int { return t.entries.Len() }

func (t *tree[K, V]) get(k K) (V, bool) {
	e, ok := t.entries.Get(treeEntry[K, V]{key: k})
	return e.value, ok
}

// last returns the highest key.
func (t *tree[K, V]) last() (K, bool) {
	e, ok := t.entries.Max()
	return e.key, ok
}

// set puts v at k and reports whether k was there before.
func (t *tree[K, V]) set(k K, v V) bool {
	_, replaced := t.entries.Set(treeEntry[K, V]{k, v})
	return replaced
}

// delete removes k and reports whether it was there.
func (t *tree[K, V]) delete(k K) bool {
	_, deleted := t.entries.Delete(treeEntry[K, V]{key: k})
	return deleted
}

// all yields every entry in ascending order. A loop that writes the tree must end right after the write.
func (t *tree[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		t.entries.Scan(func(e treeEntry[K, V]) bool { return yield(e.key, e.value) })
	}
}

// from is like all, but skips the entries below k.
func (t *tree[K, V]) from(k K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		t.entries.Ascend(treeEntry[K, V]{key: k}, func(e treeEntry[K, V]) bool { return yield(e.key, e.value) })
	}
}
