package server

import (
	"context"
	"io"
	"os"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Backups saves, restores and resets this node. Only root may call it, and only through the local socket.
type Backups interface {
	// SaveBackup writes a backup file of this server.
	SaveBackup(ctx context.Context, w io.Writer) error
	// RestoreBackup restores the server from the backup file in r onto this node, and restarts the node. If it returns
	// an error, nothing has changed.
	RestoreBackup(ctx context.Context, r io.Reader, s api.RestoreSpec) (api.RestoredServer, error)
	// ResetRemoved deletes the cluster state of a node that was removed from its cluster, and restarts the node. It
	// returns false if the node was not removed.
	ResetRemoved(ctx context.Context) (bool, error)
	// ResetNode deletes the node's cluster state and restarts the node. The node's containers lose their networks.
	//
	// Unlike ResetRemoved, ResetNode also works on a node that is still a cluster member. However, it refuses
	// to reset a member of a working multi-node cluster.
	ResetNode(ctx context.Context) error
}

type backupsHandler struct{ *Server }

// authorize returns the backend if the caller is local, and is root or the agent's own user. Such a caller could read
// the data directory anyway.
func (h backupsHandler) authorize(ctx context.Context) (Backups, error) {
	_, forwarded := Forwarded(ctx)
	if p := peerOf(ctx); forwarded || p.uid != 0 && p.uid != os.Geteuid() {
		return nil, rpc.NeedsRoot("only root may save or replace this node's keys").WithHint("run it as root")
	}
	return h.backend, nil
}

func (h backupsHandler) Save(ctx context.Context, _ *stellarv1.BackupsSaveRequest, out *connect.ServerStream[stellarv1.BackupsSaveResponse]) error {
	b, err := h.authorize(ctx)
	if err != nil {
		return rpc.Error(err)
	}
	w := rpc.NewChunkWriter(func(p []byte) error { return out.Send(&stellarv1.BackupsSaveResponse{Chunk: p}) })
	if err := b.SaveBackup(ctx, w); err != nil {
		return rpc.Error(err)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	h.audit(ctx, "backup with the CA's key saved on request", "bytes", w.Size())
	return nil
}

func (h backupsHandler) Restore(ctx context.Context, in *connect.ClientStream[stellarv1.BackupsRestoreRequest]) (*stellarv1.BackupsRestoreResponse, error) {
	b, err := h.authorize(ctx)
	if err != nil {
		return nil, rpc.Error(err)
	}
	if !in.Receive() {
		return nil, rpc.Error(api.Errorf(api.CodeInvalid, "no backup was sent"))
	}
	spec := api.RestoreSpec{DataDir: in.Msg().GetDataDir(), Force: in.Msg().GetForce()}
	first := true
	// Treating a stream error as EOF is safe, because the file's checksum detects a truncated upload.
	r := rpc.NewChunkReader(func() ([]byte, error) {
		if !first && !in.Receive() {
			return nil, io.EOF
		}
		first = false
		return in.Msg().GetChunk(), nil
	})
	out, err := b.RestoreBackup(ctx, r, spec)
	if err != nil {
		return nil, rpc.Error(err)
	}
	if out.Leader == "" {
		h.audit(ctx, "control node restored on request", "cluster", out.Cluster, "node", out.Node, "generation", out.Generation)
	}
	return wire.FromRestoredServer(out), nil
}

func (h backupsHandler) Reset(ctx context.Context, r *stellarv1.BackupsResetRequest) (*stellarv1.BackupsResetResponse, error) {
	b, err := h.authorize(ctx)
	if err != nil {
		return nil, err
	}
	started := true
	if r.GetForce() {
		err = b.ResetNode(ctx)
	} else {
		started, err = b.ResetRemoved(ctx)
	}
	if err != nil {
		return nil, err
	}
	if started {
		h.audit(ctx, "node reset on request")
	}
	return &stellarv1.BackupsResetResponse{Started: started}, nil
}
