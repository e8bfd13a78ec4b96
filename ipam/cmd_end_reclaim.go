package ipam

import "fmt"

// EndReclaim lets the cluster hand out subnets again: the operator confirms that every
// node which is still alive has claimed its own. It is refused with
// ErrStaleGeneration when Generation is not the present one, so that a late one
// does not end the next re-claim; 0 means whichever it is. Without a re-claim it
// changes nothing.
type EndReclaim struct {
	Generation uint64
}

func (c EndReclaim) apply(t *tx) Result {
	switch {
	case t.cluster.ID == "":
		return Result{Err: ErrNotInitialized}
	case c.Generation != 0 && c.Generation != t.cluster.Generation:
		return Result{Err: fmt.Errorf("%d, the current one is %d: %w", c.Generation, t.cluster.Generation, ErrStaleGeneration)}
	case t.cluster.Reclaim:
		cl := t.cluster
		cl.Reclaim = false
		t.putCluster(cl)
		t.removeAbandoned()
	}
	return Result{}
}
