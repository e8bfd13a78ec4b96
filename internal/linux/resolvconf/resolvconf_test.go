package resolvconf

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// TestHangingRootKeepsOneThread checks that retries for a container with a hanging root leave room for other containers.
func TestHangingRootKeepsOneThread(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const hanging, other = 1, 2
		m, recovered := New(), make(chan struct{})
		hang := func(context.Context) (Outcome, error) {
			<-recovered
			return Mounted, nil
		}
		for range 2 * maxBusy {
			if _, err := m.bounded(t.Context(), hanging, hang); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("in the hanging root: %v", err)
			}
		}
		if _, err := m.bounded(t.Context(), other, func(context.Context) (Outcome, error) { return Mounted, nil }); err != nil {
			t.Errorf("in another root: %v", err)
		}
		close(recovered)
		if _, err := m.bounded(t.Context(), hanging, hang); err != nil {
			t.Errorf("after the root has recovered: %v", err)
		}
	})
}
