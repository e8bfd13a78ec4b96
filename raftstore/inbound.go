package raftstore

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/chans"
)

// This file stands between the peers' requests and hashicorp/raft. It protects the receiver, so it works with senders
// of any version.

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// SetHeartbeatHandler implements raft.Transport. Heartbeats bypass receive, because they must not wait for the disk.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		req, isAppend := rpc.Command.(*raft.AppendEntriesRequest)
		if r := t.raft.Load(); r != nil && isAppend {
			if err := t.guard.checkLeader(r, req.RPCHeader, req.Term); err != nil {
				rpc.Respond(nil, err)
				return
			}
		}
		handle(rpc)
	})
}

// receive passes the peers' requests to the library until the transport ends. t.raft must be set.
//
// The library gets one request at a time, so that the guard compares each request with the log that the request will
// change. While the disk hangs, requests are refused. Otherwise each retry of a peer would leave a connection and its
// buffers behind, for as long as the library waits for the disk.
func (t *transport) receive() {
	idle := make(chan struct{}, 1) // holds a token while the library has no request
	idle <- struct{}{}
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if !t.awaitIdle(idle) {
				t.start(func() { refuse(rpc, errHung) })
				continue
			}
			t.start(func() {
				defer chans.Notify(idle)
				t.deliver(rpc)
			})
		case <-t.ended:
			return
		}
	}
}

// awaitIdle takes the token from idle. It gives up if the disk hangs or the transport ends.
func (t *transport) awaitIdle(idle <-chan struct{}) bool {
	for !t.hung() {
		select {
		case <-idle:
			return true
		case <-t.ended:
			return false
		case <-time.After(waitPeer):
		}
	}
	return false
}

// deliver passes a request to the library unless the guard refuses it, and returns when the library has answered.
func (t *transport) deliver(rpc raft.RPC) {
	t.correct(rpc)
	answered, err := t.guard.admit(t.raft.Load(), &rpc)
	if err != nil {
		refuse(rpc, err)
		return
	}
	toPeer, fromLibrary := rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = fromLibrary
	select {
	case t.requests <- rpc:
	case <-t.ended:
		return
	}
	select {
	case resp := <-fromLibrary:
		answered(resp)
		toPeer <- resp
	case <-t.ended:
	}
}

// refuse answers a request with an error.
func refuse(rpc raft.RPC, reason error) {
	var err error
	if rpc.Reader != nil { // The connection's next request follows the snapshot.
		_, err = io.Copy(io.Discard, rpc.Reader)
	}
	rpc.Respond(nil, errors.Join(reason, err))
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
