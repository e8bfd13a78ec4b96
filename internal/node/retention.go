package node

import (
	"context"
	"time"

	"stellar.io/stellar/ipam"
)

// diskProbeTimeout is how long the agent waits for the disk when a Docker container stops or starts. A disk that takes
// longer counts as unwritable.
const diskProbeTimeout = 2 * time.Second

// retention implements agent.Retention.
type retention struct{ *parts }

// MustRetain is true while the disk is unwritable, and while the node has no leader. It does not wait for the contact
// limit, because a container that stops before the limit may start after it.
//
// A node that knows that it has lost its membership or the lease's subnet retains nothing.
func (r retention) MustRetain(ctx context.Context, o ipam.Owner) bool {
	if r.CutOff() != nil || !r.Networks.Reusable(o) {
		return false
	}
	hasLeader := r.Current() && r.Store.QuickStats().Leader != ""
	return !hasLeader || !r.diskWritable(ctx)
}

func (r retention) CanBind(ctx context.Context) bool {
	return r.Barred() == nil && r.diskWritable(ctx)
}

func (r retention) diskWritable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, diskProbeTimeout)
	defer cancel()
	return r.Networks.Default().ProbeJournal(ctx) == nil
}
