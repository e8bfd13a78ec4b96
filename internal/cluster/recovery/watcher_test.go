package recovery

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

func TestEvaluateAnswer(t *testing.T) {
	t.Parallel()
	refused := func(err error, generation uint64) error {
		return fmt.Errorf("dial: %w", errors.Join(err, &peer.RefusedError{Generation: generation}))
	}
	tests := []struct {
		name     string
		standing peerapi.Standing
		err      error
		want     error
		since    membership.Incarnation
	}{
		{"member", peerapi.Standing{Membership: peerapi.Member, Generation: 2}, nil, nil, membership.Incarnation{}},
		{"member of a later generation, restored", peerapi.Standing{Membership: peerapi.Member, Generation: 3}, nil, nil, membership.Incarnation{}},
		{"removed", peerapi.Standing{Membership: peerapi.Removed}, nil, membership.ErrRemoved, membership.Incarnation{}},
		{"refused as removed", peerapi.Standing{}, fmt.Errorf("dial: %w", ipam.ErrNodeRemoved), membership.ErrRemoved, membership.Incarnation{}},
		{"refused as outdated", peerapi.Standing{}, refused(peer.ErrGeneration, membership.Incarnation{Generation: 3, Life: 7}.Wire()), membership.ErrLeftBehind, membership.Incarnation{Generation: 3, Life: 7}},
		{"unknown to one that lags", peerapi.Standing{Membership: peerapi.Unknown, Generation: 2, Life: 5}, nil, nil, membership.Incarnation{}},
		{"unknown to a later generation", peerapi.Standing{Membership: peerapi.Unknown, Generation: 3}, nil, membership.ErrLeftBehind, membership.Incarnation{Generation: 3, Life: 0}},
		{"unknown to another survivor, a later one", peerapi.Standing{Membership: peerapi.Unknown, Generation: 2, Life: 6}, nil, membership.ErrLeftBehind, membership.Incarnation{Generation: 2, Life: 6}},
		{"unknown to another survivor, an earlier one", peerapi.Standing{Membership: peerapi.Unknown, Generation: 2, Life: 4}, nil, nil, membership.Incarnation{}},
		{"no answer", peerapi.Standing{}, context.DeadlineExceeded, nil, membership.Incarnation{}},
	}
	for _, tt := range tests {
		since, got := evaluateAnswer(tt.standing, tt.err, membership.Incarnation{Generation: 2, Life: 5})
		if !errors.Is(got, tt.want) || (got == nil) != (tt.want == nil) || since != tt.since {
			t.Errorf("%s: %v since %s, want %v since %s", tt.name, got, since, tt.want, tt.since)
		}
	}
	later := peerapi.Standing{Membership: peerapi.Unknown, Generation: 3}
	if _, got := evaluateAnswer(later, nil, membership.Incarnation{}); got != nil {
		t.Errorf("a node that has just joined: %v", got)
	}
}
