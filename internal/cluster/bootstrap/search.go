package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
)

const (
	// callInterval is how often a member without a leader calls the listed machines.
	callInterval = 3 * time.Second
	// reviewInterval is how often a control node with a leader looks at the listed machines.
	reviewInterval = 30 * time.Second
	// callerMemory is how long a call from another cluster counts. It bridges the time until the next review.
	callerMemory = 2 * reviewInterval
)

// Standing describes a member's place in its cluster.
type Standing struct {
	Caller
	IsControl, HasLeader, IsRemoved bool
}

// Occupant is the machine at a listed address. The zero value stands for a control node of the own cluster, or for silence.
type Occupant struct {
	IsStranger bool   // it has no certificate of this cluster
	Worker     string // its name, if it is a worker node of this cluster
}

// Search compares a member's cluster with the listed machines. Without a leader it names its cluster to them, which keeps
// reinstalled machines from founding another.
type Search struct {
	List     List
	Standing func() Standing
	// Identify dials an address with the member's certificate. It needs no secret, which may have changed since the join.
	Identify func(ctx context.Context, address string) Occupant

	found   atomic.Pointer[findings] // of the last round; nil before the first
	foreign atomic.Pointer[foreignCall]
}

// findings holds the listed machines that are no control nodes of this cluster.
type findings struct {
	foreign []Answer // members of other clusters
	workers []string // names of this cluster's worker nodes
}

type foreignCall struct {
	Caller
	at time.Time
}

// Run searches until ctx ends. A worker node with a leader pauses once the list agrees with its cluster.
func (s *Search) Run(ctx context.Context) {
	var rounds sync.WaitGroup // They overlap, so that a machine that is off delays no call of another.
	defer rounds.Wait()
	var last time.Time
	for chans.Wait(ctx, chans.NextTick(callInterval)) {
		own, found := s.Standing(), s.found.Load()
		isSettled := own.HasLeader && found != nil && len(found.foreign)+len(found.workers) == 0
		isReviewDue := own.IsControl && time.Since(last) >= reviewInterval
		if !isSettled || isReviewDue {
			last = time.Now()
			rounds.Go(func() { s.found.Store(s.round(ctx, own)) })
		}
	}
}

func (s *Search) round(ctx context.Context, own Standing) *findings {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var request Request
	if !own.HasLeader && !own.IsRemoved {
		request.Caller = own.Caller
	}
	var mu sync.Mutex // guards found.workers
	var found findings
	answers := s.List.visit(ctx, func(address string) Answer {
		switch occupant := s.Identify(ctx, address); {
		case occupant.IsStranger:
			return s.List.Ask(ctx, address, request)
		case occupant.Worker != "":
			mu.Lock()
			defer mu.Unlock()
			found.workers = append(found.workers, occupant.Worker)
		}
		return Answer{}
	})
	found.foreign = slices.DeleteFunc(answers, func(a Answer) bool { return !isMember(a) || a.Cluster == own.Cluster })
	slices.Sort(found.workers)
	return &found
}

// Observing returns a Responder that notes the calls from other clusters, and then calls next.
func (s *Search) Observing(next Responder) Responder {
	return func(ctx context.Context, from Key, r Request) Reply {
		if r.Caller.isValid() && r.Caller.Cluster != s.Standing().Cluster {
			s.foreign.Store(&foreignCall{r.Caller, time.Now()})
		}
		return next(ctx, from, r)
	}
}

// Rival describes another cluster that has formed from the same list. The problem is empty if none is known.
func (s *Search) Rival() (problem, fix string) {
	own, reset := s.Standing(), hint.AsRoot("stellar agent reset").Elsewhere().Quoted()
	restoreOrReset := func(earlier, later string) string {
		return fmt.Sprintf("to bring back cluster %.12s, %s; to keep cluster %.12s instead, on each member of %.12s: %s", earlier, restoreHint, later, earlier, reset)
	}
	if found := s.found.Load(); found != nil && len(found.foreign) > 0 {
		other := found.foreign[0]
		problem = fmt.Sprintf("the listed control node %s is in another cluster, %.12s", other.Address, other.Cluster)
		if own.IsControl || own.HasLeader {
			return problem, "keep one of the two clusters, and on each member of the other: " + reset
		}
		return problem, restoreOrReset(own.Cluster, other.Cluster)
	}
	if call := s.foreign.Load(); call != nil && time.Since(call.at) < callerMemory {
		problem = fmt.Sprintf("node %s of another cluster, %.12s, looks for its control nodes at this machine's address", call.Name, call.Cluster)
		return problem, restoreOrReset(call.Cluster, own.Cluster)
	}
	return "", ""
}

// ListedWorker returns the name of a worker node that answers at a listed address, or "".
func (s *Search) ListedWorker() string {
	if found := s.found.Load(); found != nil && len(found.workers) > 0 {
		return found.workers[0]
	}
	return ""
}
