package joining

import (
	"context"
	"slices"

	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// proposeJoin commits a join through Raft.
//
// A node that replaces a member inherits the member's compose services. However, WireGuard clients that connected
// through the old member lose access. proposeJoin lists those clients in j.cutOff, and the old member's external
// services in j.lostServices.
//
// A machine can also replace itself, because it gets a new node ID when its store is damaged. The former argument is
// then its old ID. Such a machine keeps its address leases and its WireGuard clients.
func (a *Admitter) proposeJoin(ctx context.Context, j *admission, former ipam.NodeID) (err error) {
	c := j.command
	c.Resume = former != "" && former == j.gone.ID
	var clients []string
	var placements []ipam.Command
	a.member.Store.View(func(s *ipam.State) {
		for client, l := range s.Clients() {
			if l.Node == j.gone.ID {
				clients = append(clients, client.Name)
			}
		}
		if !c.Resume && j.gone.ID != "" {
			j.lostServices = project.ExternalServicesOf(s, j.gone.ID)
		}
		placements = inheritedPlacements(s, j.gone.ID, c.Node)
	})
	j.result, err = a.proposeWithPlacements(ctx, c, placements)
	a.member.Store.View(func(s *ipam.State) {
		j.cutOff = slices.DeleteFunc(clients, func(name string) bool {
			_, _, kept := s.Client(name)
			return kept
		})
	})
	return err
}

// inheritedPlacements returns commands that assign a replaced node's compose services to its successor.
func inheritedPlacements(s *ipam.State, replaced, successor ipam.NodeID) (commands []ipam.Command) {
	for p := range s.Placements() {
		if p.Node == replaced {
			p.Node = successor
			commands = append(commands, ipam.SetPlacement{Placement: p})
		}
	}
	return commands
}

// proposeWithPlacements commits a join together with the node's service placements. It uses a single Raft entry, so
// that the placements cannot be lost in a crash or a leader change.
//
// Placements that do not fit in the entry are proposed separately afterwards. A failure at that stage does not undo the
// join.
func (a *Admitter) proposeWithPlacements(ctx context.Context, join ipam.JoinNode, placements []ipam.Command) (ipam.Result, error) {
	commands := append([]ipam.Command{join}, placements...)
	fit := len(commands)
	for fit > 1 && !fitsInEntry(commands[:fit]) {
		fit /= 2
	}
	results, err := a.member.Store.Propose(ctx, ipam.Envelope{Commands: commands[:fit]})
	if err != nil {
		return ipam.Result{}, membership.Outcome(err)
	}
	joined := results[0]
	if joined.Err != nil {
		return joined, joined.Err
	}
	for _, c := range commands[fit:] {
		if _, err := a.member.ProposeOnce(ctx, c); err != nil {
			a.log.Warn("cannot record all compose services of a replaced node", "node", join.Name, "err", err)
			break
		}
	}
	return joined, nil
}

func fitsInEntry(commands []ipam.Command) bool {
	_, err := ipam.Envelope{Commands: commands}.Encode()
	return err == nil
}
