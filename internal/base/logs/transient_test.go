package logs

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
)

func TestTransientErrorsAreNoWarnings(t *testing.T) {
	t.Parallel()
	busy := Transient(errors.New("busy"))
	for _, tt := range []struct {
		name  string
		err   error
		level string
	}{
		{"transient", busy, "info"},
		{"wrapped", fmt.Errorf("write rules: %w", busy), "info"},
		{"joined with itself", errors.Join(busy, busy), "info"},
		{"joined with a lasting error", errors.Join(busy, io.EOF), "warn"},
		{"lasting", io.EOF, "warn"},
	} {
		l := New(slog.LevelInfo)
		slog.New(l.Handler(slog.NewTextHandler(io.Discard, nil))).Warn("failed, will retry", "node", "a", "err", tt.err)
		if counts := l.Counts(); counts[tt.level] != 1 {
			t.Errorf("%s: the lines by level are %v, want one of level %s", tt.name, counts, tt.level)
		}
	}
}
