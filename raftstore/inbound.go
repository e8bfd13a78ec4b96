package raftstore

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// This file stands between the peers' requests and hashicorp/raft. It protects the receiver, so it works with senders
// of any version. Heartbeats bypass it.

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// receive passes the peers' requests to the library until the transport ends. t.raft must be set.
func (t *transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.correct(rpc)
			t.deliver(rpc)
		case <-t.ended:
			return
		}
	}
}

// correct changes a request where the library would otherwise deviate from the Raft protocol.
func (t *transport) correct(rpc raft.RPC) {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		// The library commits its whole log up to the leader's commit index. But entries beyond the request may be
		// leftovers of an earlier term, which the leader has not replaced yet.
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, lastIndexOf(req))
	case *raft.RequestPreVoteRequest:
		t.admitCandidate(&req.RPCHeader)
	case *raft.RequestVoteRequest:
		t.admitCandidate(&req.RPCHeader)
	}
}

// admitCandidate lets a member ask for a vote although this node has missed its promotion. The library would refuse
// such a candidate, and if that candidate has the longest log, a majority of the voters could elect nobody.
//
// The library uses the request's ID only to look up the candidate's suffrage, and records a vote by the address. So any
// voter's ID does. A node that is no member stays refused, because it may belong to the cluster from before a recovery.
func (t *transport) admitCandidate(header *raft.RPCHeader) {
	members := servers(t.raft.Load())
	candidate, isMember := findServer(members, raft.ServerID(header.ID))
	if known := voters(members); isMember && candidate.Suffrage != raft.Voter && len(known) > 0 {
		header.ID = []byte(known[0].ID)
	}
}

// deliver waits until the library takes a request, but refuses the request while the disk hangs. Otherwise each retry of
// a peer would leave a connection and its buffers behind, for as long as the library waits for the disk.
func (t *transport) deliver(rpc raft.RPC) {
	for !t.hung() {
		select {
		case t.requests <- rpc:
			return
		case <-t.ended:
			return
		case <-time.After(waitPeer):
		}
	}
	t.start(func() {
		var err error
		if rpc.Reader != nil { // The connection's next request follows the snapshot.
			_, err = io.Copy(io.Discard, rpc.Reader)
		}
		rpc.Respond(nil, errors.Join(errHung, err))
	})
}
