package raftstore

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestLibraryLogLevels: an error is what a person must act on.
func TestLibraryLogLevels(t *testing.T) {
	t.Parallel()
	h := &hcLogger{}
	for _, tt := range []struct {
		msg  string
		args []any
		want slog.Level
	}{
		{"failed to take snapshot", []any{"error", errors.New("no space left on device")}, slog.LevelError},
		{"failed to take snapshot", []any{"error", raft.ErrNothingNewToSnapshot}, slog.LevelDebug},
		{"failed to take snapshot", []any{"error", errors.New("cannot take snapshot now, wait until the configuration entry at 9 has been applied (have applied 8)")}, slog.LevelDebug},
		{"failed to take snapshot", []any{"error", raft.ErrLeadershipTransferInProgress}, slog.LevelDebug},
		{"failed to get log", []any{"index", 3, "error", raft.ErrLogNotFound}, slog.LevelDebug},
		{"failed to get log", []any{"index", 3, "error", ErrCorrupt}, slog.LevelError},
		{"failed to make preVote RPC", []any{"error", errors.New("EOF")}, slog.LevelDebug},
	} {
		if got := h.level(hclog.Error, tt.msg, tt.args); got != tt.want {
			t.Errorf("%q %v: %s, want %s", tt.msg, tt.args, got, tt.want)
		}
	}
}
