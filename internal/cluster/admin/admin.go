// Package admin answers an operator's requests about the members of a cluster: listing, draining,
// removing and promoting nodes, and the state of Raft.
//
// The package runs in the agent. Start reading at admin.go.
package admin

import (
	"context"
	"encoding/hex"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
)

// Backend answers an operator's requests about nodes and Raft. Each request calls Ready, which returns an error until
// the node has started.
type Backend struct{ Ready func() (*Parts, error) }

// Parts holds the components of a running node that a Backend uses.
type Parts struct {
	*membership.Member
	// SecureCAKey makes sure that the CA's key is not lost when a node leaves. It returns an error unless a remaining
	// voter holds the key.
	SecureCAKey func(ctx context.Context, leaving ipam.NodeID) error
	// EnterRaft restarts this follower as a member of Raft.
	EnterRaft func(context.Context) error
	// ReenterRaft returns this node to Raft after `stellar raft remove`.
	ReenterRaft func(context.Context) error
	// DockerAdvice says which commands, typed on the node, release the leases of Docker's containers and external services.
	// The advice is "" if they hold none. others is the number of the remaining leases. DockerAdvice may be nil.
	DockerAdvice func(ctx context.Context, node ipam.Node, leases []ipam.Lease) (advice string, others int)
}

var (
	_ server.NodeAdmin  = Backend{}
	_ server.RaftStatus = Backend{}
	_ server.RaftAdmin  = Backend{}
)

// RaftPeers implements server.RaftStatus.
func (a Backend) RaftPeers(ctx context.Context) ([]api.RaftPeer, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	return n.SurveyRaft(ctx), nil
}

// RaftStats implements server.RaftStatus.
func (a Backend) RaftStats(ctx context.Context) (api.RaftStats, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftStats{}, err
	}
	s := n.Store.Stats()
	out := api.RaftStats{
		Node: n.Identity().Name, State: s.State, Term: s.Term, LastIndex: s.LastIndex, CommitIndex: s.CommitIndex, AppliedIndex: s.AppliedIndex,
		SnapshotIndex: s.SnapshotIndex, LastContact: s.LastContact, Voters: s.Voters, Servers: s.Servers, LogBytes: s.LogBytes,
		Generation: n.Generation(), Ahead: s.Ahead,
	}
	// A node that surveys the members must not wait for each of them to ask a leader that may be dead.
	if _, forwarded := server.Forwarded(ctx); !forwarded || s.State == "leader" {
		out.Tolerates = n.Tolerates(ctx)
	}
	out.Replica = n.ReplicaState()
	if n.Follows() {
		out.Following = &api.RaftFollowing{Connected: s.Following != "", Behind: s.Behind, LastBeat: s.Heard, SnapshotsReceived: s.Received}
		if s.Following != "" {
			out.Following.Server = n.NameOf(s.Following)
		}
	} else {
		out.Followers = &api.RaftFollowers{Count: s.Followers, BehindMax: n.Store.SlowestBehind(), SnapshotsSent: s.SnapshotsSent}
	}
	if s.Leader != "" {
		out.Leader = n.NameOf(s.Leader)
	}
	if s.FSMError != nil {
		out.Error = s.FSMError.Error()
	}
	return out, nil
}

// ReplicaState reports how current this node's replica is, without asking another node.
func (a Backend) ReplicaState() (api.ReplicaState, error) {
	n, err := a.Ready()
	if err != nil {
		return "", err
	}
	return n.ReplicaState(), nil
}

// RaftHash implements server.RaftStatus.
func (a Backend) RaftHash(ctx context.Context, at uint64) (api.RaftHash, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RaftHash{}, err
	}
	index, sum, err := n.Store.Hash(ctx, at)
	return api.RaftHash{Node: n.Identity().Name, Index: index, Hash: hex.EncodeToString(sum[:])}, membership.Outcome(err)
}

// Linearize implements server.RaftStatus.
func (a Backend) Linearize(ctx context.Context) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	return membership.Outcome(n.Store.LinearizableRead(ctx))
}
