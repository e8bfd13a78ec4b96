package server

import (
	"context"
	"io"
	"os"
	"testing"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/peerapi"
)

type backupBackend struct{ Backend }

func (backupBackend) SaveBackup(context.Context, io.Writer) error { return nil }
func (backupBackend) ResetRemoved(context.Context) (bool, error)  { return false, nil }
func (backupBackend) RestoreBackup(context.Context, io.Reader, api.RestoreSpec) (api.RestoredServer, error) {
	return api.RestoredServer{}, nil
}

// The group stellar and other nodes may use the agent, but must not get the CA's key from it.
func TestBackupsAreForRoot(t *testing.T) {
	t.Parallel()
	h := backupsHandler{New(backupBackend{}, nil)}
	as := func(uid int) context.Context {
		return context.WithValue(t.Context(), peerKey{}, peer{uid: uid, allowed: true})
	}
	if _, err := h.authorize(as(0)); err != nil {
		t.Errorf("root: %v", err)
	}
	for who, ctx := range map[string]context.Context{
		"a member of the group": as(os.Geteuid() + 1),
		"an unknown caller":     t.Context(),
		"another server":        peerapi.WithCaller(as(0), peerapi.Caller{Role: api.RoleServer, Raft: true}),
	} {
		_, restore := h.Restore(ctx, nil)
		_, reset := h.Reset(ctx, nil)
		for _, err := range []error{h.Save(ctx, nil, nil), restore, rpc.Error(reset)} {
			if connect.CodeOf(err) != connect.CodePermissionDenied {
				t.Errorf("%s: %v", who, err)
			}
		}
	}
}
