package membership

import (
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

var (
	// ErrRemoved, ErrLeftBehind and errDrained are the reasons why a node stops allocating addresses.
	ErrRemoved    = errors.New("node was removed from the cluster")
	ErrLeftBehind = errors.New("the cluster was restored or recovered without this node")
	errDrained    = errors.New("node is draining")
)

// silence is how long a leader may be silent before this node counts as leaderless.
const silence = 3 * time.Second

// Barred returns the reason why this node must not allocate new addresses, or nil if it may.
func (n *Member) Barred() error {
	if err := n.CutOff(); err != nil {
		return err
	}
	if err := n.checkOwnRecord(); err != nil {
		return fmt.Errorf("%w (end it with `stellar node drain %s --off`)", err, n.id.Name)
	}
	if err := n.checkOwnSubnet(); err != nil {
		return err
	}
	return n.contact.expired()
}

// checkOwnSubnet returns an error if another node has received this node's subnet at a later epoch. That happens to a
// server that was restored from an old backup.
func (n *Member) checkOwnSubnet() error {
	var now ipam.Subnet
	own := n.Assigned()
	n.Store.View(func(s *ipam.State) { now, _ = s.Subnet(own.SubnetKey) })
	if now.State != ipam.Held || now.Node == n.id.ID || now.Epoch.Compare(own.Epoch) <= 0 {
		return nil
	}
	return fmt.Errorf("subnet %s belongs to node %s", own.Prefix, n.NameOf(now.Node))
}

// CutOff returns why this node is no longer a member, or nil.
func (n *Member) CutOff() error {
	if err := n.Fenced(); err != nil {
		return err
	}
	if err := n.checkOwnRecord(); errors.Is(err, ErrRemoved) {
		return err
	}
	stats := n.Store.QuickStats()
	unlisted, unlistedElsewhere := stats.State == "removed", stats.Leader == "" && n.outOfRaftBy.Load() != nil
	switch {
	case unlisted && n.Follows():
		return ErrRemoved
	case unlisted, unlistedElsewhere:
		return ErrOutOfRaft
	}
	return nil
}

// Removed returns an error that matches ErrRemoved if this node was permanently removed from the cluster.
//
// The agent checks this before it gives a restarted container its previous address, because a removed node's subnet may
// now belong to another node.
func (n *Member) Removed() error {
	if err := n.CutOff(); errors.Is(err, ErrRemoved) {
		return err
	}
	return nil
}

// checkOwnRecord returns an error if this node's record in the replicated state is marked as removed or draining.
func (n *Member) checkOwnRecord() error {
	switch m := n.Node(n.id.ID); {
	case m.Removed:
		return ErrRemoved
	case m.Draining:
		return errDrained
	}
	return nil
}

// checkMembership adds the membership check to `stellar status`. The check is OK if this node may allocate addresses.
// If it may not, the check gives the reason.
func (n *Member) checkMembership(add AddCheck) {
	if err := n.CutOff(); err != nil {
		outlook, fix := n.fenceHint(err)
		if errors.Is(err, ErrOutOfRaft) {
			fix = n.reenterFix()
		}
		add(cause.CheckMembership, api.Err, err.Error()+": no new endpoints, running containers keep their networks"+outlook, fix)
		return
	}
	if n.Holder != nil {
		if _, err := n.Holder.Status(); errors.Is(err, holder.ErrFenced) {
			add(cause.CheckMembership, api.Err, err.Error()+": no new endpoints, running containers keep their networks")
			return
		}
	}
	if err := n.checkOwnSubnet(); err != nil {
		add(cause.CheckMembership, api.Err, err.Error()+": no new endpoints until this node has another subnet")
		return
	}
	if err := n.checkOwnRecord(); err != nil {
		add(cause.CheckMembership, api.Warn, err.Error()+": no new endpoints until `stellar node drain "+n.id.Name+" --off`")
		return
	}
	if err := n.contact.expired(); err != nil {
		add(cause.CheckMembership, api.Err, err.Error()+": no new endpoints until a leader answers, running containers keep their networks")
		return
	}
	add(cause.CheckMembership, api.OK, "")
}

// NoteLeaderContact reports whether this node has recently heard from a leader, and whether it is the leader itself. If
// there is a leader, it also records the time of the contact and the other nodes' addresses.
func (n *Member) NoteLeaderContact() (led, leads bool) {
	s := n.Store.QuickStats()
	leads = s.State == "leader"
	follows := s.State == "follower" || s.State == "following"
	recentContact := s.LastContact >= 0 && s.LastContact < silence+s.BeatSlack
	hearsLeader := follows && s.Leader != "" && recentContact
	led = leads || hearsLeader
	if led {
		n.outOfRaftBy.Store(nil)
		n.contact.heard(max(0, s.LastContact))
		n.rememberPeers()
	}
	return led, leads
}

// SetFence fences the node with err as the reason, which stops it from allocating addresses. A nil err clears the
// fence. Setting a new fence closes the connections to all other nodes.
func (n *Member) SetFence(err error, since Incarnation) {
	fenced := n.recordFence(err, since)
	if !fenced || n.Port == nil {
		return
	}
	for id := range n.Others() { // Admit may now refuse these connections.
		n.Port.DropNode(id)
	}
}

// FenceRemoved fences the node because a member has reported its removal. Unlike SetFence, it works while the node is
// starting.
func (n *Self) FenceRemoved() { n.recordFence(ErrRemoved, Incarnation{}) }

// recordFence stores and announces the reason of a fence. It reports whether the node is fenced for a new reason.
func (n *Self) recordFence(err error, since Incarnation) bool {
	changed := n.fence.set(err, since)
	if !changed || err == nil {
		return false
	}
	n.log.Warn("fenced: no new endpoints, running containers keep their networks", "reason", err)
	n.opts.Fenced(err)
	return true
}

// RejoinHint is for a node that has left its cluster or was removed.
func (n *Self) RejoinHint() string {
	if len(n.opts.Config.Cluster.Join) > 0 {
		return "to join the machines in cluster.join again: `stellar cluster join`"
	}
	return "to use this machine again: `stellar cluster join HOST:PORT --token-file FILE`, or `stellar cluster init`"
}

// fenceHint tells the operator how a fenced node becomes a member again. outlook continues the problem's message.
func (n *Self) fenceHint(err error) (outlook, fix string) {
	if !errors.Is(err, ErrLeftBehind) {
		return "", n.RejoinHint()
	}
	n.fence.mu.Lock()
	defer n.fence.mu.Unlock()
	if why := n.fence.why; why != nil {
		return fmt.Sprintf("; rejoin refused: %v", why), FixOf(why)
	}
	return "; this node rejoins automatically when it reaches the new leader",
		"if you recovered two nodes, recover the one that you want to keep again, or reset this one: " + resetCommand.Quoted()
}
