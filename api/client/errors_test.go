package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
)

// TestTimeoutEndsContext: when the agent reports the caller's own deadline a moment early, the
// context has ended by the time the call returns. An unrelated timeout returns at once.
func TestTimeoutEndsContext(t *testing.T) {
	for left, wantEnded := range map[time.Duration]bool{900 * time.Microsecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), left)
			defer cancel()
			err := (&Client{}).fail(ctx, connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded))
			if api.CodeOf(err) != api.CodeTimeout || (ctx.Err() != nil) != wantEnded {
				t.Errorf("%s before the deadline: error %v, context %v", left, err, ctx.Err())
			}
		})
	}
}
