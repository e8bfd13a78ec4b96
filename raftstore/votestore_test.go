package raftstore

import (
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fullForCandidates is a stable store that can run out of space for a vote's candidate.
type fullForCandidates struct {
	raft.StableStore
	full atomic.Bool
}

func (s *fullForCandidates) Set(key, value []byte) error {
	if s.full.Load() {
		return syscall.ENOSPC
	}
	return s.StableStore.Set(key, value)
}

// TestFailedVoteGoesToNobody asks hashicorp/raft itself for votes, because voteStore relies on the order of its writes.
func TestFailedVoteGoesToNobody(t *testing.T) { simulate(t, testFailedVoteGoesToNobody) }

func testFailedVoteGoesToNobody(t *testing.T) {
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = "voter", io.Discard
	cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour
	log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	disk := &fullForCandidates{StableStore: log}
	address, trans := raft.NewInmemTransport("voter")
	_, peer := raft.NewInmemTransport("peer")
	peer.Connect(address, trans)
	members := raft.Configuration{Servers: []raft.Server{{ID: "voter", Address: "voter"}, {ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	if err := raft.BootstrapCluster(cfg, log, disk, snapshots, trans, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, newFSM(nil), log, &voteStore{StableStore: disk}, snapshots, trans)
	if err != nil {
		t.Fatal(err)
	}

	for i, step := range []struct {
		candidate     string
		term, lastLog uint64
		full, granted bool
	}{
		{candidate: "a", term: 2, lastLog: 1, granted: true},
		{candidate: "b", term: 2, lastLog: 1}, // The vote of this term is stored.
		{candidate: "b", term: 3, lastLog: 1, full: true},
		{candidate: "a", term: 3, lastLog: 0}, // This log is too short.
		{candidate: "b", term: 3, lastLog: 1, granted: true},
	} {
		disk.full.Store(step.full)
		var resp raft.RequestVoteResponse
		err := peer.RequestVote(cfg.LocalID, address, &raft.RequestVoteRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(step.candidate), Addr: []byte(step.candidate)},
			Term:      step.term, LastLogIndex: step.lastLog, LastLogTerm: 1,
		}, &resp)
		if err != nil || resp.Granted != step.granted {
			t.Errorf("step %d: granted %t, want %t: %v", i, resp.Granted, step.granted, err)
		}
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Error(err)
	}
}
