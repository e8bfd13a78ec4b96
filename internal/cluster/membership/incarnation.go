package membership

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/ipam"
)

// Incarnation is one life of the cluster, from a restore or recovery to the next. Two
// survivors that are recovered separately make two of the same generation: then the
// higher life is the later era, so that both sides come to the same answer. The zero
// era is that of a node without a state.
type Incarnation struct {
	Generation uint64
	Life       uint32 // random; 0 before the first recovery
}

// Compare orders incarnations, the earlier one first.
func (e Incarnation) Compare(f Incarnation) int {
	return cmp.Or(cmp.Compare(e.Generation, f.Generation), cmp.Compare(e.Life, f.Life))
}

func (e Incarnation) String() string {
	if e.Life == 0 {
		return fmt.Sprint(e.Generation)
	}
	return fmt.Sprintf("%d-%08x", e.Generation, e.Life)
}

// Wire is the era in a greeting: the generation, with the life above it. Without a
// life it is what versions say that know of none.
func (e Incarnation) Wire() uint64 { return uint64(e.Life)<<32 | e.Generation }

// IncarnationOf is the inverse of Wire.
func IncarnationOf(wire uint64) Incarnation {
	return Incarnation{Generation: wire & (1<<32 - 1), Life: uint32(wire >> 32)}
}

// Incarnation is the cluster's, as this node's replica knows it.
func (n *Member) Incarnation() (e Incarnation) {
	if n.Store == nil {
		return e
	}
	n.Store.View(func(s *ipam.State) {
		if c, ok := s.Cluster(); ok {
			e = Incarnation{c.Generation, c.Life}
		}
	})
	return e
}

// Greeting is the era that other nodes are told. A node that was left behind says
// that it has none: it may ask what it is, and to be taken back.
func (n *Member) Greeting() uint64 {
	if since, left := n.LeftBehind(); left && n.Incarnation().Compare(since) < 0 {
		return 0
	}
	return n.Incarnation().Wire()
}

// Generation is the cluster's generation in this node's replica; 0 if that is empty.
func (n *Member) Generation() uint64 { return n.Incarnation().Generation }

// Reclaiming reports whether a reclaim is in progress, during which no subnet is handed out.
func (n *Member) Reclaiming() (yes bool) {
	n.Store.View(func(s *ipam.State) { _, yes = s.Generation() })
	return yes
}
