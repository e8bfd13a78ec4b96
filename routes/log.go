package routes

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

// news is a kind of change: what was done, and whether it undoes somebody's act.
type news struct {
	op     Op
	repair bool
}

// logChanges writes a line for each kind of change, however many there were.
func logChanges(log *slog.Logger, done map[news][]Route) {
	for _, n := range []struct {
		news
		level slog.Level
		text  string
	}{
		{news{Add, true}, slog.LevelWarn, "routes restored"},
		{news{Replace, true}, slog.LevelWarn, "routes corrected"},
		{news{Add, false}, slog.LevelInfo, "routes added"},
		{news{Replace, false}, slog.LevelInfo, "routes replaced"},
		{news{Delete, false}, slog.LevelInfo, "routes removed"},
	} {
		if rs := done[n.news]; len(rs) > 0 {
			log.Log(context.Background(), n.level, n.text, "count", len(rs), "first", rs[0].Destination, "via", rs[0].Gateway, "node", rs[0].Node)
		}
	}
}

// missingPathGrace is how long a route may lack a path before that is logged. After a start or a join, the nodes need a
// moment to create their WireGuard devices and to publish their keys.
const missingPathGrace = 5 * time.Second

// trouble is a route that cannot be used, as the log knows it.
type trouble struct {
	state  State
	since  time.Time
	logged bool
}

// troubleLog logs each route that cannot be used once. The zero value is ready for use.
type troubleLog struct{ routes map[key]trouble }

// due takes the routes of a round, and returns those whose trouble is to be logged now.
func (l *troubleLog) due(now time.Time, routes []Status) (due []Status) {
	current := map[key]trouble{}
	for _, s := range routes {
		if s.State != Conflict && s.State != NotAdjacent {
			continue
		}
		k := key{destination: s.Destination, metric: s.Metric}
		t := l.routes[k]
		if t.state != s.State {
			t = trouble{state: s.State, since: now}
		}
		mayBeStarting := s.State == NotAdjacent && now.Sub(t.since) < missingPathGrace
		if !t.logged && !mayBeStarting {
			t.logged = true
			due = append(due, s)
		}
		current[k] = t
	}
	l.routes = current
	return due
}

// logTrouble writes a line for each kind of trouble among the routes, and for each condition that the last round did not have.
func logTrouble(log *slog.Logger, routes []Status, oldConditions, conditions []Condition) {
	first, count := map[State]Status{}, map[State]int{}
	for _, s := range routes {
		count[s.State]++
		if count[s.State] == 1 {
			first[s.State] = s
		}
	}
	for _, state := range []State{Conflict, NotAdjacent} {
		if s := first[state]; count[state] > 0 {
			log.Warn("routes are not in use", "state", state, "count", count[state], "first", s.Destination, "node", s.Node, "reason", s.Reason)
		}
	}
	for _, c := range conditions {
		if !slices.Contains(oldConditions, c) {
			log.Warn("packets of peers may be lost", "condition", c.Name, "subject", c.Subject, "reason", c.Reason)
		}
	}
}
