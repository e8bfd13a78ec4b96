package routes

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

// fib is the kernel's side of a round.
type fib interface {
	Routes() ([]nlx.Route, error)
	FamilyRoutes(family int) ([]nlx.Route, error)
	LookupNextHop(netip.Addr) (nlx.Lookup, error)
	change(action) error
	name(index int) string
	rpFilter(device string) (int, error)
	noRedirects(device, what string) error
	forget()
}

// round is what one comparison leaves to the next. The loop's goroutine has it alone.
type round struct {
	m *Manager
	k fib
	// answers are the kernel's about next hops; they hold until forget.
	answers map[netip.Addr]nlx.Lookup
	// placed are the desired routes that the kernel had after the last round: if
	// one is missing now, somebody has removed it.
	placed   map[key]nlx.Route
	repaired int // in the last round
	// noIPv6Left: IPv6 is off, and the kernel has no routes of an earlier prefix.
	noIPv6Left bool
	trouble    troubleLog
}

func newRound(m *Manager, k fib) *round {
	return &round{m: m, k: k, answers: map[netip.Addr]nlx.Lookup{}, placed: map[key]nlx.Route{}}
}

// forget has everything about links and addresses asked again.
func (r *round) forget() {
	clear(r.answers)
	r.k.forget()
}

// run compares once. Unless dryRun is set, it makes the kernel's table what is
// wanted: it adds before it deletes, so that no packet meets a gap, and goes on
// past a failure.
func (r *round) run(dryRun bool) ([]Change, error) {
	r.repaired = 0
	w := r.m.cfg.Wants()
	goals := desired(w)
	if err := r.ask(w, goals); err != nil {
		return nil, err
	}
	locate(goals, r.answers, r.k.name)
	list, err := r.k.Routes()
	if err != nil {
		return nil, err
	}
	list6, err6 := r.ipv6Routes(w)
	if err6 == nil { // otherwise IPv4 goes on alone
		list = append(list, list6...)
		w, goals = withIPv6(w, goals)
	}
	w.Others = slices.Concat(w.Others, removedNetworks(w, list)) // they have no goals: their routes are strays
	have := tableOf(relevant(w, list))
	add, del := plan(w, goals, have)
	actions := append(add, del...)
	for i := range actions {
		if a := &actions[i]; a.route.Kind == Via {
			a.route.Device = r.k.name(a.fib.Index)
		}
	}
	if dryRun {
		r.m.publish(compare(w, goals, have, nil, r.k.name), r.conditions(w, goals, have))
		return changesOf(actions), err6
	}
	r.m.view.set(w, goals)
	if err := r.silence(w, goals); err != nil {
		r.m.log.Warn("cannot disable ICMP redirects; packets may bypass the router", "err", err)
	}
	if len(actions) > 0 {
		if err := failpoint.Err(failpoint.RoutesApply); err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(actions))
	for i, a := range actions {
		if i > 0 {
			failpoint.Hit(failpoint.RoutesPartial)
		}
		errs[i] = r.k.change(a)
	}
	if len(actions) > 0 {
		failpoint.Hit(failpoint.RoutesApplied)
	}
	failed := r.done(actions, errs, have)
	conditions := r.conditions(w, goals, have)
	status := compare(w, goals, have, failed, r.k.name)
	oldConditions := r.m.publish(status, conditions)
	logTrouble(r.m.log, r.trouble.due(time.Now(), status), oldConditions, conditions)
	r.remember(goals, have)
	return changesOf(actions), errors.Join(failure(actions, errs), err6)
}

// silence switches redirects off where packets between the nodes pass a router.
func (r *round) silence(w Wants, goals []goal) error {
	var errs []error
	what, seen := acceptRedirects, map[string]bool{"": true}
	if w.Forwards {
		what = sendRedirects
		errs = append(errs, r.k.noRedirects("all", what))
	}
	for _, g := range goals {
		if g.placed() && (w.Forwards || g.Path == Router) && !seen[g.Device] {
			seen[g.Device] = true
			errs = append(errs, r.k.noRedirects(g.Device, what))
		}
	}
	return errors.Join(errs...)
}

// relevant leaves out what lies neither in nor around the network, and what only
// leads to single containers of this node.
func relevant(w Wants, list []nlx.Route) []nlx.Route {
	out := make([]nlx.Route, 0, len(list))
	for _, f := range list {
		if w.within(f.Dst) && (!f.Dst.IsSingleIP() || !w.mine(f.Dst) || ours(f) && f.Routed || toClient(f)) {
			out = append(out, f)
		}
	}
	return out
}

// ask fills answers for the next hops of goals and this node's own address.
func (r *round) ask(w Wants, goals []goal) error {
	hops := nextHops(goals)
	if w.Address.Is4() {
		hops = append(hops, w.Address)
	}
	for _, a := range hops {
		if _, known := r.answers[a]; known {
			continue
		}
		answer, err := r.k.LookupNextHop(a)
		if err != nil {
			return err
		}
		r.answers[a] = answer
	}
	return nil
}

// done applies to have what the kernel has accepted, tells of it, and returns
// what it has refused. After a refusal nothing of what was known holds.
func (r *round) done(actions []action, errs []error, have table) map[key]error {
	failed := map[key]error{}
	done := map[news][]Route{}
	for i, a := range actions {
		k := keyOf(a.fib)
		if errs[i] != nil {
			failed[k] = errs[i]
			continue
		}
		have.apply(a)
		what := news{a.op, a.op != Delete && same(r.placed[k], a.fib)}
		done[what] = append(done[what], a.route)
		if !what.repair {
			continue
		}
		r.repaired++
		if r.m.cfg.OnRepair != nil {
			r.m.cfg.OnRepair(a.route)
		}
	}
	if len(failed) > 0 {
		r.forget()
	}
	logChanges(r.m.log, done)
	return failed
}

// apply does to t what a has done to the kernel's table.
func (t table) apply(a action) {
	k := keyOf(a.fib)
	switch a.op {
	case Add:
		t[k] = append(t[k], a.fib)
	case Replace:
		t[k][0] = a.fib
	case Delete:
		for i, r := range t[k] {
			if r == a.fib {
				t[k] = append(t[k][:i:i], t[k][i+1:]...)
				return
			}
		}
	}
}

// conditions returns what is to be said about the host.
func (r *round) conditions(w Wants, goals []goal, have table) []Condition {
	out := append(carriers(goals), overlaps(w, goals, have, r.k.name)...)
	if index, nodes := asymmetric(w, goals, r.answers); len(nodes) > 0 {
		if v, err := r.k.rpFilter(r.k.name(index)); err != nil {
			r.m.log.Debug("rp_filter is not known", "err", err)
		} else if v == rpStrict {
			out = append(out, strictFilter(w, r.k.name(index), nodes))
		}
	}
	sortConditions(out)
	return out
}

func (r *round) remember(goals []goal, have table) {
	clear(r.placed)
	for _, g := range goals {
		want := g.fib()
		if rs := have[keyOf(want)]; g.placed() && len(rs) > 0 && same(rs[0], want) {
			r.placed[keyOf(want)] = want
		}
	}
}

func changesOf(actions []action) []Change {
	out := make([]Change, len(actions))
	for i, a := range actions {
		out[i] = Change{a.op, a.route}
	}
	return out
}

// failure joins what was refused; a thousand refusals are a few and a number.
func failure(actions []action, errs []error) error {
	const few = 3
	var out []error
	n := 0
	for i, err := range errs {
		if err == nil {
			continue
		}
		if n++; n <= few {
			out = append(out, fmt.Errorf("%s route %s: %w", actions[i].op, actions[i].route.Destination, err))
		}
	}
	if n > few {
		out = append(out, fmt.Errorf("and %d more", n-few))
	}
	return errors.Join(out...)
}
