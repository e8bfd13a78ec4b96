package node

import (
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
)

// joinSettleTime bounds how long the nodes need after a join to exchange tunnel keys, choose a relay and add routes.
const joinSettleTime = 10 * time.Second

// joinClock measures the time since this node or another node joined the cluster.
type joinClock struct {
	index  atomic.Uint64 // Joins up to this Raft index are known already.
	latest atomic.Pointer[time.Time]
}

func (c *joinClock) restart() { c.latest.Store(new(time.Now())) }

// observe restarts the clock if the member is new.
func (c *joinClock) observe(member ipam.Node) {
	if member.Joined > c.index.Load() {
		c.index.Store(member.Joined)
		c.restart()
	}
}

func (c *joinClock) isRecent() bool {
	latest := c.latest.Load()
	return latest != nil && time.Since(*latest) < joinSettleTime
}

// checkRecentJoin implements health.Backend.RecentJoin.
func (n *Node) checkRecentJoin(checks []api.Check) []api.Check {
	mayBeTemporary := func(c api.Check) bool {
		isNormal := cause.KindOf(c.Name).Is(cause.NormalAfterJoin)
		if c.Name == cause.CheckDNS {
			isNormal = !c.Serving // The DNS server may still be starting.
		}
		return c.State != api.OK && isNormal
	}
	if !n.joins.isRecent() || !slices.ContainsFunc(checks, mayBeTemporary) {
		return nil
	}
	return []api.Check{{Name: cause.CheckRecentJoin, State: api.OK, Reason: "a node has just joined, so warnings may end within seconds"}}
}
