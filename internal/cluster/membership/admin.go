package membership

import (
	"context"
	"encoding/hex"
	"io"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// Admin is what an operator may ask of a node that belongs to a cluster. Ready is called
// at each request, and says what is missing before there is one.
type Admin struct{ Ready func() (*Member, error) }

var (
	_ server.Tokens     = Admin{}
	_ server.NodeAdmin  = Admin{}
	_ server.RaftStatus = Admin{}
	_ server.RaftAdmin  = Admin{}
	_ server.Snapshots  = Admin{}
)

// EndReclaim implements server.Membership.
func (a Admin) EndReclaim(ctx context.Context) (uint64, error) {
	n, err := a.Ready()
	if err != nil {
		return 0, err
	}
	return n.Generation(), n.Propose(ctx, ipam.EndReclaim{})
}

// LeaveCluster implements server.Membership.
func (a Admin) LeaveCluster(ctx context.Context, force bool) (api.Removal, error) {
	n, err := a.Ready()
	if err != nil {
		return api.Removal{}, err
	}
	return a.RemoveNode(ctx, api.NodeRemoval{Node: string(n.id.ID), Force: force})
}

// DrainNode implements server.NodeAdmin.
func (a Admin) DrainNode(ctx context.Context, id string, drain bool) (out api.Node, err error) {
	n, err := a.Ready()
	if err != nil {
		return out, err
	}
	if err := n.Propose(ctx, ipam.DrainNode{Node: ipam.NodeID(id), Drain: drain}); err != nil {
		return out, err
	}
	leader := n.Store.Stats().Leader
	n.Store.View(func(s *ipam.State) {
		if m, ok := s.Node(ipam.NodeID(id)); ok {
			out = describeNode(s, m, subnetsByNode(s)[m.ID], m.ID == n.id.ID, m.ID == leader)
		}
	})
	return out, nil
}

// RaftPeers implements server.RaftStatus.
func (a Admin) RaftPeers(ctx context.Context) ([]api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	return n.raftPeers(ctx), nil
}

func describePeer(o raftstore.Peer) api.RaftPeer {
	return api.RaftPeer{
		Node: o.Node, ID: string(o.ID), Address: o.Address, State: o.State, Voter: o.Voter,
		CommitIndex: o.CommitIndex, TrailsLeaderBy: o.TrailsLeaderBy,
	}
}

// RaftStats implements server.RaftStatus.
func (a Admin) RaftStats(context.Context) (api.RaftStats, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftStats{}, err
	}
	s := n.Store.Stats()
	out := api.RaftStats{
		Node: n.id.Name, State: s.State, Term: s.Term, LastIndex: s.LastIndex, CommitIndex: s.CommitIndex, AppliedIndex: s.AppliedIndex,
		SnapshotIndex: s.SnapshotIndex, LastContact: s.LastContact, Voters: s.Voters, Servers: s.Servers, LogBytes: s.LogBytes,
		Generation: n.Generation(), Tolerates: max(0, (s.Voters-1)/2),
		Ahead: s.Ahead,
	}
	if n.follows() {
		out.Following = &api.RaftFollowing{Connected: s.Following != "", Behind: s.Behind, LastBeat: s.Heard, SnapshotsReceived: s.Received}
		if s.Following != "" {
			out.Following.Server = n.NameOf(s.Following)
		}
	} else {
		out.Followers = &api.RaftFollowers{Count: s.Followers, BehindMax: n.Store.SlowestBehind(), SnapshotsSent: s.SnapshotsSent}
	}
	if s.Leader != "" {
		out.Leader = n.NameOf(s.Leader)
	}
	if s.FSMError != nil {
		out.Error = s.FSMError.Error()
	}
	return out, nil
}

// RaftHash implements server.RaftStatus.
func (a Admin) RaftHash(ctx context.Context, at uint64) (api.RaftHash, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftHash{}, err
	}
	index, sum, err := n.Store.Hash(ctx, at)
	return api.RaftHash{Node: n.id.Name, Index: index, Hash: hex.EncodeToString(sum[:])}, Outcome(err)
}

// Linearize implements server.RaftStatus.
func (a Admin) Linearize(ctx context.Context) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	return Outcome(n.Store.LinearizableRead(ctx))
}

// TransferLeader implements server.RaftAdmin.
func (a Admin) TransferLeader(ctx context.Context, id string) (string, error) {
	n, err := a.Ready()
	if err != nil {
		return "", err
	}
	if err := n.change(ctx, raftstore.Change{Op: raftstore.ChangeTransfer, Node: ipam.NodeID(id)}); err != nil {
		return "", Outcome(err)
	}
	return n.NameOf(n.Store.Stats().Leader), nil
}

// PromotePeer implements server.RaftAdmin.
func (a Admin) PromotePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftPeer{}, err
	}
	_, forwarded := server.Forwarded(ctx)
	switch id := ipam.NodeID(c.Node); {
	case id == n.id.ID && n.follows() && forwarded:
		return api.RaftPeer{Node: n.id.Name, ID: c.Node}, n.enterRaft(ctx)
	case !n.follows() && !n.inRaft(id):
		if err := n.promoteFollower(ctx, c); err != nil {
			return api.RaftPeer{}, err
		}
		return describePeer(n.peerOf(id)), nil
	}
	var m ipam.Node
	n.Store.View(func(s *ipam.State) { m, _ = s.Node(ipam.NodeID(c.Node)) })
	if n.follows() && !n.inRaft(m.ID) {
		return api.RaftPeer{}, api.Errorf(api.CodeDenied, "this node follows a server and cannot promote").
			WithHint("run it on a server: stellar raft promote " + m.Name)
	}
	if err := n.refuseHidden(m); err != nil && !n.votes(m.ID) {
		return api.RaftPeer{}, err
	}
	if m.Role == ipam.RoleNode { // its certificate lets it call nobody: it could not lead
		return api.RaftPeer{}, api.Errorf(api.CodeDenied, "%s has the role node and never votes", m.Name).
			WithHint("type there: stellar cluster leave; then join again with a token of `stellar cluster token create --role server`")
	}
	return a.changePeer(ctx, raftstore.Change{Op: raftstore.ChangePromote, Node: ipam.NodeID(c.Node), Force: c.Force})
}

// DemotePeer implements server.RaftAdmin.
func (a Admin) DemotePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	return a.changePeer(ctx, raftstore.Change{Op: raftstore.ChangeDemote, Node: ipam.NodeID(c.Node), Force: c.Force})
}

// RemovePeer implements server.RaftAdmin.
func (a Admin) RemovePeer(ctx context.Context, c api.RaftChange) (api.RaftPeer, error) {
	return a.changePeer(ctx, raftstore.Change{Op: raftstore.ChangeRemove, Node: ipam.NodeID(c.Node), Force: c.Force})
}

func (a Admin) changePeer(ctx context.Context, c raftstore.Change) (api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftPeer{}, err
	}
	before := n.peerOf(c.Node)
	if err := n.change(ctx, c); err != nil {
		return api.RaftPeer{}, Outcome(err)
	}
	if after := n.peerOf(c.Node); after.ID != "" {
		return describePeer(after), nil
	}
	return describePeer(before), nil
}

// SaveSnapshot implements server.Snapshots.
func (a Admin) SaveSnapshot(ctx context.Context, w io.Writer) (api.SnapshotInfo, error) {
	n, err := a.Ready()
	if err != nil {
		return api.SnapshotInfo{}, err
	}
	info, err := n.Store.SnapshotSave(ctx, w)
	return describeSnapshot(info), Outcome(err)
}

func describeSnapshot(i raftstore.SnapshotInfo) api.SnapshotInfo {
	return api.SnapshotInfo{
		Cluster: i.Cluster, Generation: i.Generation, Index: i.Index, Format: int(i.Format), Size: i.Size, Hash: hex.EncodeToString(i.SHA256[:]),
	}
}
