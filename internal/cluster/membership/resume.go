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
// place keeps its leases and clients.
func (n *Member) proposeJoin(ctx context.Context, j *joining, former ipam.NodeID) ([]ipam.Result, error) {
	c := j.command
	c.Resume = former != "" && former == j.gone.ID
	var clients []string
	var held []heldLease
	n.Store.View(func(s *ipam.State) {
		for client, l := range s.Clients() {
			if l.Node == j.gone.ID {
				clients = append(clients, client.Name)
			}
		}
		if c.Resume {
			held = leasesOf(s, former)
		}
	})
	results, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{c}})
	if c.Resume && errors.Is(err, raftstore.ErrOldMember) {
		results, err = n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{j.command}})
		if err == nil && results[0].Err == nil {
			n.rebind(ctx, c.Node, held)
		}
	}
	n.Store.View(func(s *ipam.State) {
		j.cutOff = slices.DeleteFunc(clients, func(name string) bool {
			_, _, kept := s.Client(name)
			return kept
		})
	})
	return results, err
}

// heldLease is an active lease, and the client that has it, if one does.
type heldLease struct {
	ipam.Lease
	client ipam.Client
}

func leasesOf(s *ipam.State, node ipam.NodeID) (held []heldLease) {
	for sub := range s.SubnetsOf(node) {
		for l := range s.Leases(sub.SubnetKey) {
			h := heldLease{Lease: l}
			if l.Owner.Kind == ipam.OwnerClient {
				h.client, _, _ = s.Client(l.Owner.ID)
			}
			if l.State != ipam.Cooling {
				held = append(held, h)
			}
		}
	}
	return held
}

// rebind does what JoinNode.Resume does with commands that older members know. It is not atomic:
// the join stands if it fails.
func (n *Member) rebind(ctx context.Context, node ipam.NodeID, held []heldLease) {
	var commands []ipam.Command
	n.Store.View(func(s *ipam.State) {
		for _, l := range held {
			sub, _ := s.SubnetIn(l.Subnet.Network, node)
			if l.client.Name != "" {
				commands = append(commands, ipam.AddClient{Fence: sub.Fence(), Addr: l.Addr, Client: l.client})
			} else {
				commands = append(commands, ipam.BindLease{Fence: sub.Fence(), Addr: l.Addr, Owner: l.Owner, Static: l.Static, Hostname: l.Hostname})
			}
		}
	})
	for batch := range slices.Chunk(commands, maxReclaimBatch) {
		if _, err := n.Store.Propose(ctx, ipam.Envelope{Commands: batch}); err != nil {
			n.log.Warn("a node that has joined again loses names and clients", "id", node.Short(), "err", err)
			return
		}
	}
}

// cutOffWarnings names the clients that ended with a replaced member.
func cutOffWarnings(clients []string) []string {
	if len(clients) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("these clients called the replaced node and are cut off: %s; add each again: stellar client add NAME", strings.Join(clients, ", "))}
}
