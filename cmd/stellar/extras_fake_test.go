package main

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"stellar.io/stellar/api"
)

// scriptExtras holds the parts of answers that a script sets, and that apitest.Backend lacks.
type scriptExtras struct {
	mu            sync.Mutex // guards all fields
	notes, advice []string
	limits        []string
	role          string
	replica       api.ReplicaState
}

func (e *scriptExtras) set(verb, value string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch verb {
	case "note":
		e.notes = append(e.notes, value)
	case "limit":
		e.notes, e.limits = append(e.notes, value), append(e.limits, value)
	case "advice":
		e.advice = append(e.advice, value)
	case "role":
		e.role = value
	case "replica":
		e.replica = api.ReplicaState(value)
	}
}

// extrasFake adds a script's extras to the fake agent's answers.
type extrasFake struct {
	dockerFake
	extras *scriptExtras
}

func (f extrasFake) CheckHost(ctx context.Context, allNodes bool) (api.CheckReport, error) {
	report, err := f.dockerFake.CheckHost(ctx, allNodes)
	f.extras.mu.Lock()
	defer f.extras.mu.Unlock()
	report.Notes, report.Advice = slices.Clone(f.extras.notes), slices.Clone(f.extras.advice)
	report.Limits = slices.Clone(f.extras.limits)
	return report, err
}

func (f extrasFake) Nodes(ctx context.Context) ([]api.Node, error) {
	nodes, err := f.dockerFake.Nodes(ctx)
	f.extras.mu.Lock()
	defer f.extras.mu.Unlock()
	for i, n := range nodes {
		if n.Self {
			nodes[i].Role = cmp.Or(f.extras.role, n.Role)
		}
	}
	return nodes, err
}

func (f extrasFake) RaftStats(ctx context.Context) (api.RaftStats, error) {
	stats, err := f.dockerFake.RaftStats(ctx)
	f.extras.mu.Lock()
	defer f.extras.mu.Unlock()
	stats.Replica = f.extras.replica
	return stats, err
}

func (f extrasFake) ReplicaState() (api.ReplicaState, error) {
	f.extras.mu.Lock()
	defer f.extras.mu.Unlock()
	return f.extras.replica, nil
}
