package health

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// unsettledAgent is an agent that never finishes its first scan.
type unsettledAgent struct {
	adopted     chan struct{}
	unreachable error
}

func (a unsettledAgent) Adopted() <-chan struct{} { return a.adopted }

func (unsettledAgent) Settled() <-chan struct{} { return nil }

func (a unsettledAgent) Containerd() (bool, time.Time, error) {
	return a.unreachable == nil, time.Time{}, a.unreachable
}

// TestReadyWaitsOnlyForStartedContainerd checks that the agent does not delay a containerd that starts after READY.
func TestReadyWaitsOnlyForStartedContainerd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		waits := func(a unsettledAgent) bool {
			ctx, cancel := context.WithTimeout(t.Context(), readyPause)
			defer cancel()
			awaitScan(ctx, a)
			return ctx.Err() != nil
		}
		adopted, noSocket := make(chan struct{}), errors.New("no socket")
		if !waits(unsettledAgent{adopted, noSocket}) {
			t.Error("READY does not wait until the agent can hold containers")
		}
		close(adopted)
		if waits(unsettledAgent{adopted, noSocket}) {
			t.Error("READY waits for a containerd that does not run")
		}
		if !waits(unsettledAgent{adopted, nil}) {
			t.Error("READY does not wait for the scan of a started containerd")
		}
	})
}
