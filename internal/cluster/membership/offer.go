package membership

import (
	"context"
	"maps"
	"sync"
	"time"

	"stellar.io/stellar/ipam"
)

// offerAll is up to how many members a hidden node is asked by all of them; beyond it by
// servers alone.
const offerAll = 64

// offer has the other members ask this node over connections that it makes to them, as long
// as they cannot call it.
func (n *Member) offer(ctx context.Context) error {
	if n.Port == nil || !n.Hidden() {
		return nil
	}
	var offering sync.WaitGroup
	defer offering.Wait()
	stops := map[ipam.NodeID]context.CancelFunc{}
	for {
		want := n.askers()
		for id := range want {
			if stops[id] == nil {
				one, stop := context.WithCancel(ctx)
				stops[id] = stop
				offering.Go(func() { n.Port.Offer(one, id, func() string { return n.peerOf(id).Address }) })
			}
		}
		for id, stop := range stops {
			if !want[id] {
				stop()
				delete(stops, id)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

// askers are the members that are to be able to ask this hidden node.
func (n *Member) askers() map[ipam.NodeID]bool {
	out := map[ipam.NodeID]bool{}
	for _, id := range n.servers() { // the state of a member of Raft is empty until a leader reaches it
		out[id] = true
	}
	n.Store.View(func(s *ipam.State) {
		servers := maps.Clone(out)
		for m := range s.Nodes() {
			f, _ := s.Facts(m.ID)
			if m.Removed || m.ID == n.id.ID || f.Hidden || m.Role == ipam.RoleRouter {
				continue
			}
			out[m.ID] = true
			servers[m.ID] = m.Role == ipam.RoleServer
		}
		if len(out) > offerAll {
			for id := range out {
				if !servers[id] {
					delete(out, id)
				}
			}
		}
	})
	return out
}

func (n *Member) addressOf(id ipam.NodeID) (address string) {
	n.Store.View(func(s *ipam.State) {
		m, _ := s.Node(id)
		address = m.Address
	})
	return address
}
