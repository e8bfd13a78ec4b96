package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// RaftPeers lists the servers of Raft.
func (c *Client) RaftPeers(ctx context.Context) ([]api.RaftPeer, error) {
	m, err := c.raft.Peers(ctx, &stellarv1.RaftPeersRequest{})
	return wire.Each(m.GetPeers(), wire.ToPeer), err
}

// RaftStats returns the condition of Raft on the node.
func (c *Client) RaftStats(ctx context.Context) (api.RaftStats, error) {
	return rpc.Call(ctx, c.raft.Stats, &stellarv1.RaftStatsRequest{}, wire.ToRaftStats)
}

// ReplicaState returns how current the node's replica is. It needs no leader.
func (c *Client) ReplicaState(ctx context.Context) (api.ReplicaState, error) {
	m, err := c.raft.Stats(ctx, &stellarv1.RaftStatsRequest{ReplicaOnly: true})
	return api.ReplicaState(m.GetReplica()), err
}

// RaftHash returns the hash of the node's replicated state, at 0 of the present
// one, else once it is at that index.
func (c *Client) RaftHash(ctx context.Context, at uint64) (api.RaftHash, error) {
	return rpc.Call(ctx, c.raft.Hash, &stellarv1.RaftHashRequest{At: at}, wire.ToRaftHash)
}

// TransferLeader has another node lead, name "" the best one, and returns who
// leads then.
func (c *Client) TransferLeader(ctx context.Context, name string) (string, error) {
	m, err := c.raft.TransferLeader(ctx, &stellarv1.RaftTransferLeaderRequest{Node: name})
	return m.GetLeader(), err
}

// PromotePeer makes a server a voter.
func (c *Client) PromotePeer(ctx context.Context, r api.RaftChange) (api.RaftPeer, error) {
	m, err := c.raft.Promote(ctx, &stellarv1.RaftPromoteRequest{Node: r.Node, Force: r.Force})
	return wire.ToPeer(m.GetPeer()), err
}

// DemotePeer takes a server's vote.
func (c *Client) DemotePeer(ctx context.Context, r api.RaftChange) (api.RaftPeer, error) {
	m, err := c.raft.Demote(ctx, &stellarv1.RaftDemoteRequest{Node: r.Node, Force: r.Force})
	return wire.ToPeer(m.GetPeer()), err
}

// RemovePeer takes a server out of Raft.
func (c *Client) RemovePeer(ctx context.Context, r api.RaftChange) (api.RaftPeer, error) {
	m, err := c.raft.Remove(ctx, &stellarv1.RaftRemoveRequest{Node: r.Node, Force: r.Force})
	return wire.ToPeer(m.GetPeer()), err
}

// SaveSnapshot writes a snapshot of the committed state to w. Only without an
// error is what was written whole.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer) (api.SnapshotInfo, error) {
	var size int64
	var end *stellarv1.SnapshotEnd
	err := receive(ctx, c, c.raft.SnapshotSave, &stellarv1.RaftSnapshotSaveRequest{}, func(m *stellarv1.RaftSnapshotSaveResponse) error {
		if end = m.GetEnd(); end != nil {
			return nil
		}
		n, err := w.Write(m.GetChunk())
		size += int64(n)
		return err
	})
	switch {
	case err != nil:
		return api.SnapshotInfo{}, err
	case end == nil || end.GetBytes() != size:
		return api.SnapshotInfo{}, api.Errorf(api.CodeInternal, "incomplete snapshot from %s: received only %d bytes", c.name, size)
	}
	return wire.ToSnapshot(end.GetSnapshot()), nil
}

// RestoreSnapshot sends a snapshot and returns when it is the state of the
// cluster. The report lists the objects that differ. An error of r aborts it.
func (c *Client) RestoreSnapshot(ctx context.Context, r io.Reader, o api.RestoreOptions) (api.RestoreReport, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.raft.SnapshotRestore(ctx)
	if err != nil {
		return api.RestoreReport{}, c.fail(ctx, err)
	}
	w := rpc.NewChunkWriter(func(b []byte) error {
		return stream.Send(&stellarv1.RaftSnapshotRestoreRequest{Part: &stellarv1.RaftSnapshotRestoreRequest_Chunk{Chunk: b}})
	})
	src := &source{Reader: r}
	if o != (api.RestoreOptions{}) {
		options := wire.FromRestoreOptions(o)
		err = stream.Send(&stellarv1.RaftSnapshotRestoreRequest{Part: &stellarv1.RaftSnapshotRestoreRequest_Options{Options: options}})
	}
	if err == nil {
		_, err = io.Copy(w, src)
	}
	if src.err != nil {
		cancel() // without the end the other side does not take what it has for the whole
		_, _ = stream.CloseAndReceive()
		return api.RestoreReport{}, fmt.Errorf("read the snapshot: %w", src.err)
	}
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = stream.Send(&stellarv1.RaftSnapshotRestoreRequest{Part: &stellarv1.RaftSnapshotRestoreRequest_End{End: w.Size()}})
	}
	if err != nil && !errors.Is(err, io.EOF) { // io.EOF: the answer is there already
		_, _ = stream.CloseAndReceive()
		return api.RestoreReport{}, c.fail(ctx, err)
	}
	m, err := stream.CloseAndReceive()
	return wire.ToRestored(m), c.fail(ctx, err)
}

// source remembers whether it was reading that failed.
type source struct {
	io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}
