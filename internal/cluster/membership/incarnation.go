package membership

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/ipam"
)

// Incarnation identifies the cluster from one restore or recovery to the next. Two survivors that are
// recovered separately have the same Generation; the higher Life then wins on both sides. The zero
// value is that of a node without a state.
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

// Wire encodes the incarnation for a greeting: Life in the upper half, Generation in the lower. With a
// zero Life it equals the greeting of earlier versions.
func (e Incarnation) Wire() uint64 { return uint64(e.Life)<<32 | e.Generation }

// IncarnationOf is the inverse of Wire.
func IncarnationOf(wire uint64) Incarnation {
	return Incarnation{Generation: wire & (1<<32 - 1), Life: uint32(wire >> 32)}
}

// Incarnation returns the cluster's incarnation in this node's replica.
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

// Greeting returns the incarnation that this node tells others. A node that was left behind sends 0,
// so that it may ask for its status and to rejoin.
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
