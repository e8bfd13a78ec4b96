package main

import (
	"cmp"
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
)

// minJoinPause and maxJoinPause bound the time between two attempts of `cluster join --wait`.
const minJoinPause, maxJoinPause = 250 * time.Millisecond, 3 * time.Second

// errServerNotUp is returned when `cluster join --wait` times out.
var errServerNotUp = errors.New("timed out waiting for the control node")

// joinWhenUp repeats the join until a server accepts or refuses it, or until ctx ends. A repeated join is safe, because
// the cluster gives the same answer to the same token and key.
func (c *clusterJoin) joinWhenUp(ctx context.Context, cl *client.Client, spec api.JoinSpec) (api.Joined, error) {
	var last *api.Error
	line := c.app.progress()
	defer line.Clear()
	for attempt := 0; ctx.Err() == nil || last == nil; attempt++ {
		joined, err := c.join(ctx, cl, spec)
		failure, ok := errors.AsType[*api.Error](err)
		if !ok || !isTemporaryJoinFailure(failure) {
			return joined, err
		}
		if ctx.Err() != nil {
			last = cmp.Or(last, failure) // An earlier attempt says more than the attempt that the deadline has cut short.
			break
		}
		last = failure
		note := "waiting for the control node (" + err.Error() + ")"
		if attempt == 0 {
			line.Announce(note)
		} else {
			line.Set(note)
		}
		chans.Sleep(ctx, backoff.Delay(attempt, minJoinPause, maxJoinPause))
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return api.Joined{}, ctx.Err()
	}
	return api.Joined{}, api.Errorf(api.CodeTimeout, "%w: %w", errServerNotUp, last).
		WithHint(cmp.Or(last.Hint, "on the control node, `stellar status` shows whether it is up, and `stellar node ls` shows its address"))
}

func isTemporaryJoinFailure(failure *api.Error) bool {
	switch failure.Code {
	case api.CodeNoLeader, api.CodeUnknownOutcome, api.CodeTimeout, api.CodeNotInitialized:
		return true
	case api.CodeUnreachable:
		// This error code is also returned when the server belongs to another cluster, and then a retry cannot help.
		return !errors.Is(failure, api.ErrWrongCA)
	}
	return false
}
