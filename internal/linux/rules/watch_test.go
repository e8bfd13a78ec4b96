package rules

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestWatch: Watch reports its start and each transaction in its namespace once, and nothing else.
func TestWatch(t *testing.T) {
	t.Parallel()
	b, other := newBed(t), testx.NewNetNS(t)
	ctx, cancel := context.WithCancel(t.Context())
	var calls atomic.Int64
	ended := make(chan error, 1)
	go func() { ended <- b.keeper.Watch(ctx, time.Millisecond, func() { calls.Add(1) }) }()
	defer func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("Watch returned %v", err)
		}
	}()
	for i, command := range []string{"list ruleset", "add table ip foreign", "flush ruleset"} {
		b.host.Run(t, "nft", command)
		want := int64(i + 1)
		wait.Until(t, "Watch calls after "+command, func() error {
			if calls.Load() < want {
				return errors.New("no call")
			}
			return nil
		})
		other.Run(t, "nft", "add table ip elsewhere; delete table ip elsewhere")
		if got := calls.Load(); got != want {
			t.Fatalf("%d calls after %s, want %d", got, command, want)
		}
	}
}
