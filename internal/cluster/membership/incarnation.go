package membership

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/ipam"
)

// Incarnation tells a cluster's state before a restore or recovery apart from its state afterwards. Each restore or
// recovery increases the Generation counter and picks a random number called Life.
//
// Life is needed because an operator may recover two nodes separately, which gives both the same Generation. The one
// with the higher Life then counts as newer. A node without any state has the zero Incarnation.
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

// Wire encodes the incarnation for the connection handshake, with Life in the upper 32 bits and Generation in the lower
// 32 bits. If Life is zero, the encoding matches earlier releases.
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

// Greeting returns the value that this node sends in connection handshakes, so that peers can detect an outdated state.
// It is normally n.Incarnation().Wire().
//
// If the cluster was recovered without this node, peers would refuse that value. Greeting then returns 0, like a new
// node without any state. Peers accept API calls from such a node, so it can still query its status and ask to rejoin.
func (n *Member) Greeting() uint64 {
	if since, left := n.LeftBehind(); left && n.Incarnation().Compare(since) < 0 {
		return 0
	}
	return n.Incarnation().Wire()
}

// Generation returns the cluster's generation in this node's replica, or 0 if the replica is empty.
func (n *Member) Generation() uint64 { return n.Incarnation().Generation }

// Reclaiming reports whether a reclaim is in progress, during which no subnet is handed out.
func (n *Member) Reclaiming() (yes bool) {
	n.Store.View(func(s *ipam.State) { _, yes = s.Generation() })
	return yes
}
