package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// LeaveCluster implements server.Membership.
func (a Backend) LeaveCluster(ctx context.Context, force bool) (api.Removal, error) {
	n, err := a.Ready()
	if err != nil {
		return api.Removal{}, err
	}
	out, err := a.RemoveNode(ctx, api.NodeRemoval{Node: string(n.Identity().ID), Force: force})
	if err == nil { // Record the removal in the data directory now, so that `agent config set node-name` accepts a new name.
		n.SetFence(membership.ErrRemoved, membership.Incarnation{})
	}
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeNoLeader {
		err = api.Errorf(e.Code, "%w", err).WithHint("`stellar check` names the cause; if the cluster is gone for good: " + hint.AsRoot("stellar agent reset").Quoted())
	}
	return out, err
}

// leaveTimeout is how long a leaving node waits to be removed from Raft's configuration. The leader completes the
// removal even if the node stops waiting.
const leaveTimeout = 3 * time.Second

// RemoveNode implements server.NodeAdmin. It removes a node from the cluster in three steps:
//   - If the departing node is the leader, leadership moves to another voter. This comes first because members refuse
//     all calls from a removed node, which therefore could not go on leading.
//   - The node is marked as removed in the replicated state, so that nothing more is allocated to it.
//   - The node is removed from Raft's configuration.
func (a Backend) RemoveNode(ctx context.Context, r api.NodeRemoval) (out api.Removal, err error) {
	n, err := a.Ready()
	if err != nil {
		return out, err
	}
	id := ipam.NodeID(r.Node)
	var held ipam.SubnetKey
	m := n.Node(id)
	out.Node, out.ID = m.Name, string(m.ID)
	n.Store.View(func(s *ipam.State) { held = subnetsByNode(s)[id].SubnetKey })
	if id == n.Identity().ID && errors.Is(n.CutOff(), membership.ErrRemoved) {
		return out, nil // This node has already left, so its replica is stale.
	}
	if err := n.refuseRequest(ctx, r); err != nil {
		return out, err
	}
	if id == n.Identity().ID && n.Alone() {
		out.Subnet, out.SubnetState = held.Prefix, ipam.SubnetFree.String()
		return out, n.endCluster(ctx, r.Force)
	}
	if err := n.prepareRemoval(ctx, id, r.Force); err != nil {
		return out, err
	}
	// A forced removal of another node ignores a failure to fetch the CA key, because that node may be dead. A node
	// that removes itself is alive, so it must pass the key on even with Force.
	if err := n.SecureCAKey(ctx, id); err != nil && (!r.Force || id == n.Identity().ID) {
		return out, err
	}
	before := n.QuorumOf(n.RaftPeers(ctx))
	if err := n.lowerTarget(ctx, before, id); err != nil {
		return out, err
	}
	failpoint.Hit(failpoint.LeaveHandOver)
	if err := n.HandOver(ctx, id, r.Force); err != nil {
		return out, err
	}
	if err := failpoint.Err(failpoint.LeaveBury); err != nil {
		return out, err
	}
	var revoked []ipam.Command
	if m.Role == ipam.RoleServer && !r.Dead {
		revoked, out.Warnings = n.exposedSecrets(m, r.Force && id != n.Identity().ID)
	}
	if err := n.tombstone(ctx, ipam.RemoveNode{Node: id, Force: r.Force, Dead: r.Dead}, revoked...); err != nil {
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
	if before.Member(id).Voter {
		out.Quorum = n.quorumAfterRemoval(ctx, before, id)
	}
	return out, nil
}

// CheckRemoval implements server.NodeAdmin.
func (a Backend) CheckRemoval(ctx context.Context, r api.NodeRemoval) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	id := ipam.NodeID(r.Node)
	isSelf := id == n.Identity().ID
	if isSelf && errors.Is(n.CutOff(), membership.ErrRemoved) {
		return nil
	}
	if err := n.refuseRequest(ctx, r); err != nil {
		return err
	}
	switch endsCluster := isSelf && n.Alone(); {
	case !endsCluster:
		return n.refuseRemoval(ctx, id, r.Force)
	case r.Force:
		return nil
	}
	return n.refuseInUse(ctx, id)
}

// refuseRequest refuses a removal that no flag makes possible here, or that names the wrong node.
func (n *Parts) refuseRequest(ctx context.Context, r api.NodeRemoval) error {
	id := ipam.NodeID(r.Node)
	if id != n.Identity().ID {
		if err := n.refuseWorker(); err != nil {
			return err
		}
	}
	if n.OutOfRaft() {
		return api.Errorf(api.CodeConflict, "this %w, so it cannot change the cluster", membership.ErrOutOfRaft).
			WithHint("on another control node: `stellar node rm " + n.NameOf(id) + "`")
	}
	if r.Dead {
		return n.refuseRunningSuccessor(ctx, n.Node(id))
	}
	return nil
}

// exposedSecrets returns warnings about the secrets that a removed server may still hold: the CA key and the unused
// join tokens. If the server is distrusted, it also returns commands that revoke the tokens. Otherwise the tokens stay
// valid, so that waiting machines can still join.
func (n *Parts) exposedSecrets(m ipam.Node, distrusted bool) (revoke []ipam.Command, warnings []string) {
	warnings = []string{m.Name + " was a control node and may have the cluster's CA key: delete it there: " + hint.AsRoot("stellar agent reset").Elsewhere().Quoted() +
		"; if the machine was compromised, create a new cluster"}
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
		warnings = append(warnings, "revoked the unused join tokens that the removed node may know: "+list+" (create a new one: stellar cluster token create)")
	default:
		warnings = append(warnings, "the removed node may know the unused join tokens "+list+": if you do not trust the machine, run stellar cluster token revoke ID")
	}
	return revoke, warnings
}

// tombstone marks the node as removed. A node that removes itself may not receive the leader's reply, so after an error
// it asks the other nodes whether the removal took effect.
func (n *Parts) tombstone(ctx context.Context, c ipam.RemoveNode, more ...ipam.Command) error {
	err := n.Propose(ctx, c, more...)
	if err == nil || c.Node != n.Identity().ID {
		return err
	}
	if n.Hooks.Verify(ctx); errors.Is(n.CutOff(), membership.ErrRemoved) {
		return nil
	}
	return err
}

// outOfRaft removes the node from Raft's configuration.
func (n *Parts) outOfRaft(ctx context.Context, id ipam.NodeID, force bool) error {
	change := raftstore.Change{Op: raftstore.ChangeRemove, Node: id, Force: force}
	if id != n.Identity().ID {
		if err := n.ChangeRaft(ctx, change); err != nil {
			return membership.Outcome(err)
		}
		if n.Port != nil {
			n.Port.DropNode(id)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := n.Store.Change(ctx, change); err != nil {
		n.Logger().Debug("the leader takes this node out of raft", "err", err)
	}
	return nil
}
