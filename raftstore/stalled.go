package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
)

// A peer whose disk is full or hangs still answers heartbeats, because they never touch the disk. The leader recognizes
// such a stalled peer by the outcome of the appends that it sends anyway. So the peer may run any version, and the
// leader's tick reveals the fault in an idle cluster.

// backlog describes entries that a peer was sent, and has not stored. The zero value is no backlog.
//
// Only the acknowledgement of index ends a backlog. Any successful append would not do: the library steps back after
// each rejection, until the peer accepts a batch that it has already.
type backlog struct {
	index    uint64    // of the last entry in the first request that has failed
	since    time.Time // when that request was sent
	rejected bool      // the peer has said that it cannot store entries
}

// backlogOf returns the backlog that the outcome of a request shows, if any.
func backlogOf(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, sent time.Time, err error) (b backlog, ok bool) {
	if len(req.Entries) == 0 {
		return backlog{}, false
	}
	if err != nil {
		return backlog{index: lastIndexOf(req), since: sent}, true
	}
	// A peer sets NoRetryBackoff if the logs differ before the request. Such a rejection is a step of catching up.
	if resp.Success || resp.NoRetryBackoff || resp.Term > req.Term {
		return backlog{}, false
	}
	return backlog{index: lastIndexOf(req), since: sent, rejected: true}, true
}

// missed records that a peer has not stored what this node sent as the leader of term.
func (c *contacts) missed(id raft.ServerID, term uint64, b backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.of(id, term)
	if term < p.term || b.index <= p.match {
		return
	}
	if p.backlog.index == 0 {
		p.backlog.index, p.backlog.since = b.index, b.since
	}
	if b.rejected && !p.backlog.rejected {
		p.backlog.rejected = true
		c.log.Warn("raft peer cannot store entries", "peer", nodeID(id).Short())
	}
}

// clearBacklog ends a backlog that the peer has acknowledged. The caller holds mu.
func (c *contacts) clearBacklog(id raft.ServerID, p *contact) {
	if p.match < p.backlog.index {
		return
	}
	if p.backlog.rejected {
		c.log.Info("raft peer stores entries again", "peer", nodeID(id).Short())
	}
	p.backlog = backlog{}
}

// isStalled reports whether the peer has rejected entries, or has left them unacknowledged for rpcTimeout while it
// answered heartbeats.
func (p contact) isStalled() bool {
	if p.backlog.index == 0 {
		return false
	}
	overdue := time.Since(p.backlog.since) >= rpcTimeout && time.Since(p.resumed) >= rpcTimeout
	return p.backlog.rejected || overdue
}
