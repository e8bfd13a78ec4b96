package node

import (
	"log/slog"
	"testing"
)

func TestUplinkMTUIsRemembered(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	for _, step := range []struct{ seen, wantNext int }{{1500, 0}, {1400, 1400}, {9000, 9000}, {1500, 0}} {
		_, save := rememberMTU(dir, log)
		save(step.seen)
		if next, _ := rememberMTU(dir, log); next != step.wantNext {
			t.Errorf("after an uplink with MTU %d, the next start reads %d, want %d", step.seen, next, step.wantNext)
		}
	}
}
