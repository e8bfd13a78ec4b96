package server

import (
	"cmp"
	"context"
	"io"
	"slices"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

type raftHandler struct{ *Server }

func (h raftHandler) Peers(ctx context.Context, _ *stellarv1.RaftPeersRequest) (*stellarv1.RaftPeersResponse, error) {
	all, err := h.backend.RaftPeers(ctx)
	all = slices.SortedFunc(slices.Values(all), func(a, b api.RaftPeer) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID))
	})
	return &stellarv1.RaftPeersResponse{Peers: wire.Each(all, wire.FromPeer)}, err
}

func (h raftHandler) Stats(ctx context.Context, m *stellarv1.RaftStatsRequest) (*stellarv1.RaftStatsResponse, error) {
	if m.GetReplicaOnly() {
		state, err := h.backend.ReplicaState()
		return &stellarv1.RaftStatsResponse{Replica: string(state)}, err
	}
	s, err := h.backend.RaftStats(ctx)
	return wire.FromRaftStats(s), err
}

func (h raftHandler) Hash(ctx context.Context, m *stellarv1.RaftHashRequest) (*stellarv1.RaftHashResponse, error) {
	return rpc.Call(ctx, h.backend.RaftHash, m.GetAt(), wire.FromRaftHash)
}

// resolve finds the server that the caller means, also one that no member has the
// name of any more.
func (h raftHandler) resolve(ctx context.Context, name string) (id string, err error) {
	all, err := h.backend.RaftPeers(ctx)
	if err != nil {
		return "", err
	}
	p, err := resolvePeer(all, name)
	return p.ID, err
}

func (h raftHandler) TransferLeader(ctx context.Context, m *stellarv1.RaftTransferLeaderRequest) (*stellarv1.RaftTransferLeaderResponse, error) {
	var id string
	var err error
	if m.GetNode() != "" {
		if id, err = h.resolve(ctx, m.GetNode()); err != nil {
			return nil, err
		}
	}
	leader, err := h.backend.TransferLeader(ctx, id)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "leadership handed over on request", "leader", leader)
	return &stellarv1.RaftTransferLeaderResponse{Leader: leader}, nil
}

// changeFunc is one of RaftAdmin's methods, as a method expression.
type changeFunc func(RaftAdmin, context.Context, api.RaftChange) (api.RaftPeer, error)

// change resolves a server's name and changes it.
func (h raftHandler) change(ctx context.Context, c api.RaftChange, msg string, follows bool, do changeFunc) (*stellarv1.RaftPeer, error) {
	id, err := h.resolve(ctx, c.Node)
	if api.CodeOf(err) == api.CodeNotFound {
		var n api.Node // a follower is a node, but no member of Raft
		n, err = nodesHandler(h).resolve(ctx, c.Node)
		id = n.ID
		if err == nil && !follows {
			err = api.Errorf(api.CodeNotFound, "node %s is not a member of Raft", n.Name).WithHint("`stellar raft peers` shows the members")
		}
	}
	if err != nil {
		return nil, err
	}
	c.Node = id
	p, err := do(h.backend, ctx, c)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, msg, "node", p.Node, "id", p.ID, "force", c.Force)
	return wire.FromPeer(p), nil
}

func (h raftHandler) Promote(ctx context.Context, m *stellarv1.RaftPromoteRequest) (*stellarv1.RaftPromoteResponse, error) {
	p, err := h.change(ctx, api.RaftChange{Node: m.GetNode(), Force: m.GetForce()}, "promoted to voter on request", true, RaftAdmin.PromotePeer)
	return &stellarv1.RaftPromoteResponse{Peer: p}, err
}

func (h raftHandler) Demote(ctx context.Context, m *stellarv1.RaftDemoteRequest) (*stellarv1.RaftDemoteResponse, error) {
	p, err := h.change(ctx, api.RaftChange{Node: m.GetNode(), Force: m.GetForce()}, "demoted on request", false, RaftAdmin.DemotePeer)
	return &stellarv1.RaftDemoteResponse{Peer: p}, err
}

func (h raftHandler) Remove(ctx context.Context, m *stellarv1.RaftRemoveRequest) (*stellarv1.RaftRemoveResponse, error) {
	p, err := h.change(ctx, api.RaftChange{Node: m.GetNode(), Force: m.GetForce()}, "removed from Raft on request", false, RaftAdmin.RemovePeer)
	return &stellarv1.RaftRemoveResponse{Peer: p}, err
}

func (h raftHandler) SnapshotSave(ctx context.Context, _ *stellarv1.RaftSnapshotSaveRequest, out *connect.ServerStream[stellarv1.RaftSnapshotSaveResponse]) error {
	w := rpc.NewChunkWriter(func(p []byte) error {
		return out.Send(&stellarv1.RaftSnapshotSaveResponse{Part: &stellarv1.RaftSnapshotSaveResponse_Chunk{Chunk: p}})
	})
	info, err := h.backend.SaveSnapshot(ctx, w)
	if err != nil {
		return rpc.Error(err)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	h.audit(ctx, "snapshot saved on request", "index", info.Index, "bytes", w.Size())
	end := &stellarv1.SnapshotEnd{Snapshot: wire.FromSnapshot(info), Bytes: w.Size()}
	return out.Send(&stellarv1.RaftSnapshotSaveResponse{Part: &stellarv1.RaftSnapshotSaveResponse_End{End: end}})
}

func (h raftHandler) SnapshotRestore(ctx context.Context, in *connect.ClientStream[stellarv1.RaftSnapshotRestoreRequest]) (*stellarv1.RaftSnapshotRestoreResponse, error) {
	var size int64
	ended := !in.Receive()
	o := in.Msg().GetOptions()
	unread := !ended && o == nil // the first message is a chunk or the end
	r := rpc.NewChunkReader(func() ([]byte, error) {
		// A sender that breaks off may look like one that is done, but for the end.
		if ended || !unread && !in.Receive() {
			return nil, api.Errorf(api.CodeInvalid, "snapshot upload incomplete: %w", cmp.Or(in.Err(), io.ErrUnexpectedEOF))
		}
		unread = false
		switch part := in.Msg().GetPart().(type) {
		case *stellarv1.RaftSnapshotRestoreRequest_Chunk:
			size += int64(len(part.Chunk))
			return part.Chunk, nil
		case *stellarv1.RaftSnapshotRestoreRequest_End:
			if part.End == size {
				return nil, io.EOF
			}
		}
		return nil, api.Errorf(api.CodeInvalid, "the snapshot was not sent whole: %d bytes have come", size)
	})
	out, err := h.backend.RestoreSnapshot(ctx, r, wire.ToRestoreOptions(o))
	if err != nil {
		return nil, rpc.Error(err)
	}
	if !o.GetDryRun() {
		h.audit(ctx, "snapshot restored on request", "index", out.Snapshot.Index, "generation", out.Generation, "exact", o.GetExact())
	}
	return wire.FromRestored(out), nil
}
