package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// formerID returns the id that this node had before its store was damaged; empty if it was not.
func (n *Self) formerID() ipam.NodeID {
	if n.id.Damaged == nil || len(n.id.Former) == 0 {
		return ""
	}
	return n.id.Former[len(n.id.Former)-1]
}

// proposeJoin proposes a join and notes the clients that it cuts off. A machine that takes its own
// place keeps its leases and clients, unless a member is too old for that.
func (n *Member) proposeJoin(ctx context.Context, j *joining, former ipam.NodeID) ([]ipam.Result, error) {
	var clients []string
	n.Store.View(func(s *ipam.State) {
		for c, l := range s.Clients() {
			if l.Node == j.gone.ID {
				clients = append(clients, c.Name)
			}
		}
	})
	c := j.command
	c.Resume = former != "" && former == j.gone.ID
	results, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{c}})
	if c.Resume && errors.Is(err, raftstore.ErrOldMember) {
		results, err = n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{j.command}})
	}
	n.Store.View(func(s *ipam.State) {
		j.cutOff = slices.DeleteFunc(clients, func(name string) bool {
			_, _, kept := s.Client(name)
			return kept
		})
	})
	return results, err
}

// cutOffWarnings names the clients that ended with a replaced member.
func cutOffWarnings(clients []string) []string {
	if len(clients) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("these clients called the replaced node and are cut off: %s; add each again: stellar client add NAME", strings.Join(clients, ", "))}
}
