package bugreport

import (
	"context"
	"log/slog"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/logs"
)

func TestLogLevelIsRefusedOrTaken(t *testing.T) {
	t.Parallel()
	b := Backend{Logs: logs.New(slog.LevelInfo)}
	for _, tt := range []struct{ set, now, before string }{{"", "info", "info"}, {"debug", "debug", "info"}, {"", "debug", "debug"}} {
		now, before, err := b.LogLevel(context.Background(), tt.set)
		if now != tt.now || before != tt.before || err != nil {
			t.Errorf("set %q: %q, was %q (%v)", tt.set, now, before, err)
		}
	}
	if _, _, err := b.LogLevel(context.Background(), "loud"); api.CodeOf(err) != api.CodeInvalid {
		t.Errorf("a level that is none: %v", err)
	}
}
