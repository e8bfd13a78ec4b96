package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// hcLogger lets hashicorp/raft log through slog. What raft calls info is its
// daily business (states entered, snapshots taken) and becomes debug here, so that
// a steady state is silent.
type hcLogger struct {
	hclog.Logger // a null logger, for the methods that raft does not call
	log          *slog.Logger
}

func newHCLog(l *slog.Logger) hclog.Logger {
	return &hcLogger{hclog.NewNullLogger(), l.With("component", "raft")}
}

// routine are messages of every healthy start, and those that come again and again
// while a peer is away: what an operator should hear of that, the store says once.
var routine = map[string]bool{
	"heartbeat timeout reached, starting election":                                                                   true,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": true,
	"no known peers, aborting election":                                                                              true,
	"not part of stable configuration, aborting election":                                                            true,
	"Election timeout reached, restarting election":                                                                  true,
	"failed to heartbeat to":                                                                                         true,
	"failed to appendEntries to":                                                                                     true,
	"failed to pipeline appendEntries":                                                                               true,
	"failed to start pipeline replication to":                                                                        true,
	"failed to contact":                                                                                              true,
	"failed to make requestVote RPC":                                                                                 true,
	"failed to make preVote RPC":                                                                                     true,
	"failed to make requestPreVote RPC":                                                                              true,
	"failed to decode incoming command":                                                                              true,
	"failed to flush response":                                                                                       true,
	"failed to get previous log":                                                                                     true,
	"previous log term mis-match":                                                                                    true,
	"appendEntries rejected, sending older logs":                                                                     true,
	"rejecting vote request since we have a leader":                                                                  true,
	"rejecting pre-vote request since we have a leader":                                                              true,
	"rejecting vote request since our last index is greater":                                                         true,
	"rejecting pre-vote request since our last index is greater":                                                     true,
	"skipping application of old log":                                                                                true,
	"unable to get address for server, using fallback address":                                                       true,
	"failed to accept connection":                                                                                    true,
	"peer has newer term, stopping replication":                                                                      true,
	"clearing log suffix":                                                                                            true,
}

// noTrouble lists, for each message, the errors that need no operator. It holds their texts,
// because the library has no sentinel for some.
var noTrouble = map[string][]string{
	// The peer gets a snapshot instead. A restore leaves such a gap on purpose.
	"failed to get log": {raft.ErrLogNotFound.Error()},
	"failed to take snapshot": {
		raft.ErrRaftShutdown.Error(),
		raft.ErrNothingNewToSnapshot.Error(),         // nothing was applied since the start
		raft.ErrLeadershipTransferInProgress.Error(), // the snapshot is tried again
		"cannot take snapshot now",                   // a change of members is not applied yet
	},
}

func isNoTrouble(msg string, args []any) bool {
	return slices.ContainsFunc(args, func(a any) bool {
		err, ok := a.(error)
		return ok && slices.ContainsFunc(noTrouble[msg], func(text string) bool { return strings.Contains(err.Error(), text) })
	})
}

func (h *hcLogger) level(level hclog.Level, msg string, args []any) slog.Level {
	if routine[msg] || isNoTrouble(msg, args) {
		return slog.LevelDebug
	}
	switch {
	case level == hclog.Warn:
		return slog.LevelWarn
	case level == hclog.Error:
		return slog.LevelError
	}
	return slog.LevelDebug
}

// Log implements hclog.Logger.
func (h *hcLogger) Log(level hclog.Level, msg string, args ...any) {
	l := h.level(level, msg, args)
	if !h.log.Enabled(context.Background(), l) {
		return
	}
	attrs := make([]any, 0, len(args))
	for i := 0; i+1 < len(args); i += 2 {
		attrs = append(attrs, slog.Any(fmt.Sprint(args[i]), plain(args[i+1])))
	}
	h.log.Log(context.Background(), l, msg, attrs...)
}

// plain turns hclog's formatting types into texts.
func plain(v any) any {
	switch v := v.(type) {
	case hclog.Format:
		if len(v) > 0 {
			if f, ok := v[0].(string); ok {
				return fmt.Sprintf(f, v[1:]...)
			}
		}
		return ""
	case error:
		return v.Error()
	case fmt.Stringer:
		return v.String()
	}
	return v
}

// Debug implements hclog.Logger.
func (h *hcLogger) Debug(msg string, args ...any) { h.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (h *hcLogger) Info(msg string, args ...any) { h.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (h *hcLogger) Warn(msg string, args ...any) { h.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (h *hcLogger) Error(msg string, args ...any) { h.Log(hclog.Error, msg, args...) }

// With implements hclog.Logger.
func (h *hcLogger) With(args ...any) hclog.Logger { return &hcLogger{h.Logger, h.log.With(args...)} }

// Named implements hclog.Logger. The name is not logged.
func (h *hcLogger) Named(string) hclog.Logger { return h }
