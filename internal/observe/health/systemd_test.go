package health

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// TestReadyWaitsOnlyForStartedContainerd checks that the agent does not delay a Docker that has yet to start containerd.
func TestReadyWaitsOnlyForStartedContainerd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b Backend
		b.Config.Containerd.Address = filepath.Join(t.TempDir(), "containerd.sock")
		waits := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), readyPause)
			defer cancel()
			b.awaitScan(ctx, make(chan struct{}))
			return ctx.Err() != nil
		}
		if waits() {
			t.Error("READY waits for a containerd without a socket")
		}
		if err := os.WriteFile(b.Config.Containerd.Address, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if !waits() {
			t.Error("READY does not wait for the scan of a started containerd")
		}
	})
}
