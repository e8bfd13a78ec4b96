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
	orderedMap[K, V]
	cmp func(a, b K) int
}

// orderedMap hides the library's type from the packages that import this one. The compiler instantiates all methods of a
// generic type in each package that reaches the type through struct fields: here, 5,000 functions in 40 packages.
type orderedMap[K, V any] interface {
	len() int
	get(k K) (V, bool)
	// last returns the highest key.
	last() (K, bool)
	// set puts v at k and reports whether k was there before.
	set(k K, v V) bool
	// delete removes k and reports whether it was there.
	delete(k K) bool
	// all yields every entry in ascending order. A loop that writes the map must end right after the write.
	all() iter.Seq2[K, V]
	// from is like all, but skips the entries below k.
	from(k K) iter.Seq2[K, V]
	clone() orderedMap[K, V]
}

func newTree[K, V any](cmp func(a, b K) int) tree[K, V] {
	less := func(a, b treeEntry[K, V]) bool { return cmp(a.key, b.key) < 0 }
	entries := btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
	return tree[K, V]{btreeMap[K, V]{entries}, cmp}
}

// snapshot returns a copy of t in O(1). Both may be written afterwards, each by its own goroutine.
//
// snapshot changes the ID by which t recognizes its own nodes. It may run beside reads of t, which ignore that ID, but
// not beside a write or another snapshot.
func (t *tree[K, V]) snapshot() tree[K, V] { return tree[K, V]{t.clone(), t.cmp} }

// btreeMap is the only implementation of orderedMap.
type btreeMap[K, V any] struct {
	entries *btree.BTreeG[treeEntry[K, V]]
}

type treeEntry[K, V any] struct {
	key   K
	value V
}

func (m btreeMap[K, V]) clone() orderedMap[K, V] { return btreeMap[K, V]{m.entries.Copy()} }

func (m btreeMap[K, V]) len() int { return m.entries.Len() }

func (m btreeMap[K, V]) get(k K) (V, bool) {
	e, ok := m.entries.Get(treeEntry[K, V]{key: k})
	return e.value, ok
}

func (m btreeMap[K, V]) last() (K, bool) {
	e, ok := m.entries.Max()
	return e.key, ok
}

func (m btreeMap[K, V]) set(k K, v V) bool {
	_, replaced := m.entries.Set(treeEntry[K, V]{k, v})
	return replaced
}

func (m btreeMap[K, V]) delete(k K) bool {
	_, deleted := m.entries.Delete(treeEntry[K, V]{key: k})
	return deleted
}

func (m btreeMap[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.entries.Scan(func(e treeEntry[K, V]) bool { return yield(e.key, e.value) })
	}
}

func (m btreeMap[K, V]) from(k K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.entries.Ascend(treeEntry[K, V]{key: k}, func(e treeEntry[K, V]) bool { return yield(e.key, e.value) })
	}
}
