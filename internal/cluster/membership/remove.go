package membership

import (
	"context"
	"errors"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// leavePatience is how long a node that leaves waits for its end in Raft; the leader
// sees to that in any case.
const leavePatience = 3 * time.Second

// RemoveNode implements server.NodeAdmin. Order: a leader hands over first, for with
// the tombstone nobody speaks with it any more; then the tombstone, so that nothing
// is handed out to the node; then Raft.
func (a Admin) RemoveNode(ctx context.Context, r api.NodeRemoval) (out api.Removal, err error) {
	n, err := a.Ready()
	if err != nil {
		return out, err
	}
	id := ipam.NodeID(r.Node)
	var held ipam.SubnetKey
	var m ipam.Node
	n.Store.View(func(s *ipam.State) {
		var ok bool
		if m, ok = s.Node(id); ok {
			out.Node, out.ID = m.Name, string(m.ID)
		}
		sub, _ := s.SubnetIn(ipam.DefaultNetwork, id)
		held = sub.SubnetKey
	})
	if id == n.id.ID && errors.Is(n.cutOff(), errRemoved) {
		return out, nil // it has left before: what it knows of the cluster is old
	}
	if err := n.survives(ctx, id, r.Force); err != nil {
		return out, err
	}
	if !r.Force {
		if err := n.inUse(id); err != nil { // what will be refused need not begin
			return out, err
		}
	}
	// Who leaves by force is alive, and force is about its containers. Another that is
	// removed by force may be dead: then its key is taken if it answers after all.
	if err := n.keepsCAKey(ctx, id); err != nil && (!r.Force || id == n.id.ID) {
		return out, err
	}
	failpoint.Hit(failpoint.LeaveHandOver)
	if err := n.handOver(ctx, id, r.Force); err != nil {
		return out, err
	}
	if err := failpoint.Err(failpoint.LeaveBury); err != nil {
		return out, err
	}
	var revoked []ipam.Command
	if m.Role == ipam.RoleServer && !r.Dead {
		revoked, out.Warnings = n.aftermath(m, r.Force && id != n.id.ID)
	}
	if err := n.bury(ctx, ipam.RemoveNode{Node: id, Force: r.Force, Dead: r.Dead}, revoked...); err != nil {
		return out, err
	}
	failpoint.Hit(failpoint.LeaveBuried)
	if err := n.outOfRaft(ctx, id, r.Force); err != nil {
		return out, err
	}
	failpoint.Hit(failpoint.LeaveOut)
	n.Store.View(func(s *ipam.State) {
		if sub, ok := s.Subnet(held); ok {
			out.Subnet, out.SubnetState = sub.Prefix, sub.State.String()
		}
	})
	return out, nil
}

// aftermath is about what a server can go on knowing after its removal, unless it is
// dead: the CA's key, and the secrets of unused join tokens, which it can have made or
// been shown. Nobody knows what a machine does that is removed by force, so those tokens
// go with it; a machine that was emptied in order is no reason to take the tokens from
// those who wait to join, so they are named.
func (n *Member) aftermath(m ipam.Node, distrusted bool) (revoke []ipam.Command, warnings []string) {
	warnings = []string{m.Name + " was a server and can have the key of the cluster's CA: delete its data directory; if the machine was taken over, start a new cluster"}
	var ids []string
	now := time.Now().Unix()
	n.Store.View(func(s *ipam.State) {
		for t := range s.Tokens() {
			if !t.Used() && !t.Revoked && t.Expires > now {
				ids = append(ids, t.ID)
			}
		}
	})
	switch list := strings.Join(ids, " "); {
	case len(ids) == 0:
	case distrusted:
		for _, id := range ids {
			revoke = append(revoke, ipam.RevokeToken{ID: id})
		}
		warnings = append(warnings, "the unused join tokens are revoked, which it can know: "+list+" (make another one: stellar cluster token create)")
	default:
		warnings = append(warnings, "it can know the unused join tokens "+list+": if you do not trust the machine, stellar cluster token revoke ID")
	}
	return revoke, warnings
}

// handOver takes the leadership from a node that is to be removed, if it has it.
func (n *Member) handOver(ctx context.Context, id ipam.NodeID, force bool) error {
	if s := n.Store.Stats(); s.Leader != id || s.Voters < 2 {
		return nil
	}
	if err := n.change(ctx, raftstore.Change{Op: raftstore.ChangeTransfer}); err != nil && !force {
		return Outcome(err)
	}
	return nil
}

// bury makes the tombstone. A node that leaves may not hear the answer any more, but
// what the others say of it then.
func (n *Member) bury(ctx context.Context, c ipam.RemoveNode, more ...ipam.Command) error {
	err := n.Propose(ctx, c, more...)
	if err == nil || c.Node != n.id.ID {
		return err
	}
	if n.ask(ctx, n.others()); errors.Is(n.cutOff(), errRemoved) {
		return nil
	}
	return err
}

// outOfRaft ends the node's part in Raft.
func (n *Member) outOfRaft(ctx context.Context, id ipam.NodeID, force bool) error {
	change := raftstore.Change{Op: raftstore.ChangeRemove, Node: id, Force: force}
	if id != n.id.ID {
		if err := n.change(ctx, change); err != nil {
			return Outcome(err)
		}
		if n.Port != nil {
			n.Port.DropNode(id)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leavePatience)
	defer cancel()
	if err := n.Store.Change(ctx, change); err != nil {
		n.log.Debug("the leader takes this node out of raft", "err", err)
	}
	return nil
}

// survives refuses a removal after which the other voters that answer would be
// no quorum.
func (n *Member) survives(ctx context.Context, id ipam.NodeID, force bool) error {
	voters, answering := 0, 0
	for _, other := range n.raftPeers(ctx) {
		if !other.Voter || other.ID == string(id) {
			continue
		}
		voters++
		if other.State != api.RaftSilent {
			answering++
		}
	}
	if n.votes(id) && voters == 0 {
		return api.Errorf(api.CodeConflict, "it is the last voter: without it nobody can decide").WithHint("promote another node first: stellar raft promote NAME")
	}
	if !force && answering < voters/2+1 {
		return api.Errorf(api.CodeConflict, "without that node %d voters are left, of which %d answer: %d are needed", voters, answering, voters/2+1)
	}
	return nil
}
