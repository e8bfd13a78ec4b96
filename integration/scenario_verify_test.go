package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// expectation is one statement of the model, with the probe that tests it.
type expectation struct {
	text  string
	probe func() error
	// always: it holds during the event too, so a single failure counts.
	always bool
	// near: it involves the event's node.
	near bool
}

func (x expectation) run() error {
	if err := x.probe(); err != nil {
		return fmt.Errorf("%s: %w", x.text, err)
	}
	return nil
}

// leakTag marks the datagrams that must not arrive during a step.
func leakTag(step int) string { return fmt.Sprintf("step %d: ", step) }

func (o *observation) mustWork(p scenario.Path) expectation {
	return expectation{text: "allowed: " + o.world.DescribePath(p), probe: func() error { return o.reaches(p, o.world.Expect(p).Origin, 2*time.Second) }}
}

func (o *observation) mustStayClosed(p scenario.Path, step int) expectation {
	text := o.world.DescribePath(p)
	return expectation{text: "never: " + text, always: true, probe: func() error { return o.isClosed(p, "!"+leakTag(step)+text) }}
}

// staysForbidden reports whether a path is forbidden before, during and after an event.
func staysForbidden(before, after *scenario.World, e scenario.Event, p scenario.Path) bool {
	return before.Reach(p) == scenario.Forbidden && after.Reach(p) == scenario.Forbidden && !before.MayOpen(e, p)
}

// invariants returns what must hold at every moment of an event, for the addresses of now.
func invariants(before, now *observation, next *scenario.World, e scenario.Event, step int) (out []expectation) {
	w := before.world
	kept := next.Paths()
	for _, p := range now.world.Paths() {
		var x expectation
		switch {
		case staysForbidden(w, next, e, p):
			x = now.mustStayClosed(p, step)
		case p.Proto == "udp" && w.Reach(p) == scenario.Allowed && next.Reach(p) == scenario.Allowed && !w.MayInterrupt(e, p) && slices.Contains(kept, p):
			reaches := now.reaches
			if w.MayChangeSource(e, p) {
				reaches = now.reachesRedialing
			}
			origin := w.Expect(p).Origin
			if origin != next.Expect(p).Origin || w.MayMoveOrigin(e, origin) {
				origin = scenario.Origin{}
			}
			x = expectation{text: "uninterrupted: " + w.DescribePath(p), probe: func() error { return reaches(p, origin, 10*time.Second) }}
		default:
			continue
		}
		x.near = w.NodeOf(p.From) == e.Node || w.Containers[p.To].Node == e.Node
		out = append(out, x)
	}
	out = slices.Concat(out, exitInvariants(before, now, e), now.namesakeInvariants())
	// A machine that is off keeps the names of its containers. While it boots, it reports them as stopped until they start.
	boots := func(e scenario.Endpoint) bool {
		return e != scenario.Outside && !w.On(w.Containers[e.Container].Node) && next.On(w.Containers[e.Container].Node)
	}
	asked := next.Lookups()
	for _, l := range w.Lookups() {
		a, b := w.Resolve(l), next.Resolve(l)
		if !a.Specified || !b.Specified || w.MayChange(e, l) || !slices.Contains(asked, l) {
			continue
		}
		either := scenario.Answer{May: slices.Concat(a.Must, a.May, a.Dead, b.Must, b.May, b.Dead)}
		either.Must = slices.DeleteFunc(a.Must, func(e scenario.Endpoint) bool { return !slices.Contains(b.Must, e) || boots(e) })
		// The asker finds each machine dead, or alive again, at another moment. Meanwhile it answers with the living machines only.
		if a.LastKnown != b.LastKnown && w.OnSeveralNodes(either.Must) {
			either.Must, either.NotEmpty = nil, true
		}
		out = append(out, expectation{text: "uninterrupted: " + w.DescribeLookup(l), near: w.NodeOf(l.From) == e.Node, probe: func() error { return now.resolves(l, either) }})
	}
	return out
}

// resolves compares the addresses of a name with the model's. A refusal counts as no address.
func (o *observation) resolves(l scenario.Lookup, want scenario.Answer) error {
	addresses := func(endpoints []scenario.Endpoint) (out []string) {
		for _, e := range endpoints {
			out = append(out, o.address(l.From, e, l.AAAA).String())
		}
		return out
	}
	got, err := o.lookup(l)
	must, may := addresses(want.Must), addresses(want.May)
	if want.NotEmpty && len(got) == 0 {
		return errors.Join(fmt.Errorf("got no address, want some of %v", may), err)
	}
	if slices.ContainsFunc(must, func(a string) bool { return !slices.Contains(got, a) }) ||
		slices.ContainsFunc(got, func(a string) bool { return !slices.Contains(must, a) && !slices.Contains(may, a) }) {
		return errors.Join(fmt.Errorf("got %v, want %v and at most %v", got, must, may), err)
	}
	return nil
}

// watcher probes invariants at random, half of them near the event.
type watcher struct {
	list atomic.Pointer[[]expectation]
	stop func()
}

// watchInterval leaves the processors to the nodes.
const watchInterval = 25 * time.Millisecond

func (w *watcher) replace(list []expectation) {
	near := slices.DeleteFunc(slices.Clone(list), func(x expectation) bool { return !x.near })
	for n := len(list); len(near) > 0 && len(list) < 2*n; {
		list = append(list, near...)
	}
	w.list.Store(&list)
}

func (c *scenarioCluster) watch(list []expectation) *watcher {
	w := &watcher{}
	w.replace(list)
	ctx, cancel := context.WithCancel(context.Background())
	var probes sync.WaitGroup
	var failures atomic.Int32
	probes.Go(func() {
		for tick := time.Tick(watchInterval); ctx.Err() == nil; <-tick {
			if list := *w.list.Load(); len(list) > 0 {
				x, began := list[rand.IntN(len(list))], time.Now()
				probes.Go(func() {
					if err := x.run(); err != nil && failures.Add(1) <= 10 {
						c.differ(fmt.Errorf("at %s: %w", began.Format("15:04:05.000"), err))
					}
				})
			}
		}
	})
	w.stop = func() { cancel(); probes.Wait() }
	return w
}

// verify waits until all paths, names, wires and the findings of `check` are as the model says.
// before is nil after the set-up.
func (c *scenarioCluster) verify(before, now *observation, e scenario.Event, step int) {
	w := now.world
	var list []expectation
	for _, p := range w.Paths() {
		switch verdict := w.Reach(p); {
		case verdict == scenario.Allowed:
			list = append(list, now.mustWork(p))
		case verdict != scenario.Forbidden:
		case before == nil || staysForbidden(before.world, w, e, p):
			list = append(list, now.mustStayClosed(p, step))
		default:
			list = append(list, expectation{text: "forbidden: " + w.DescribePath(p), probe: func() error { return now.isClosed(p, "?") }})
		}
	}
	list = append(list, now.names()...)
	for _, node := range w.Members(w.Connected) {
		m := c.nodes[node]
		list = append(list, expectation{text: m.name + " reaches the leader", probe: func() error {
			return m.ask(func(ctx context.Context, cl *client.Client) error {
				_, err := cl.Linearizable().Nodes(ctx)
				return err
			})
		}})
	}
	c.converge(c.addressesIPv6()) // until its node knows the prefix, a host sends probes to its default route
	c.converge(append(list, c.sitePaths()...))
	if w.Encrypt && (before == nil || !before.world.Encrypt) {
		c.awaitEncryption(now)
	}
	if before == nil || w.Fault.Kind != "" { // Otherwise clusterDiagnosis runs the same check on each node.
		c.converge(c.diagnoses())
	}
	c.converge(c.clusterDiagnosis(step))
	c.converge(c.publicViews(now))
	c.must(c.plainText())
}

// names compares each name with the model.
func (o *observation) names() (list []expectation) {
	w := o.world
	for _, l := range w.Lookups() {
		if answer := w.Resolve(l); answer.Specified {
			list = append(list, expectation{text: w.DescribeLookup(l), probe: func() error { return o.resolves(l, answer) }})
		}
	}
	return list
}

// sitePaths compares the routes between the nodes of each site with the model.
func (c *scenarioCluster) sitePaths() (out []expectation) {
	for _, a := range c.world.Members() {
		for _, b := range c.world.Members() {
			from, to, want := c.nodes[a], c.nodes[b].name, c.world.SitePath(a, b)
			if want == "" {
				continue
			}
			out = append(out, expectation{text: fmt.Sprintf("the path from %s to %s is %s", from.name, to, want), probe: func() error {
				return from.ask(func(ctx context.Context, cl *client.Client) error {
					routes, err := cl.Routes(ctx)
					routes = slices.DeleteFunc(routes, func(r api.Route) bool { return r.Node != to })
					wrong := func(r api.Route) bool { // IPv6 always takes the tunnel (networks.md)
						return r.Path != map[bool]string{true: want, false: "tunnel"}[r.Destination.Addr().Is4()]
					}
					if len(routes) == 0 || slices.ContainsFunc(routes, wrong) {
						return errors.Join(err, fmt.Errorf("the routes are %v", routes))
					}
					return nil
				})
			}})
		}
	}
	return out
}

// differ reports a difference from the model. The summary of a failed run repeats the first one.
func (c *scenarioCluster) differ(err error) {
	c.t.Helper()
	c.firstDifference.CompareAndSwap(nil, &err)
	c.t.Error(err)
}

// converge repeats each probe until it has passed.
func (c *scenarioCluster) converge(pending []expectation) {
	for deadline := time.Now().Add(wait.Timeout); ; {
		c.exportRoutes()
		began, errs := time.Now(), probeAll(pending)
		var failed []expectation
		for i, err := range errs {
			if err != nil && pending[i].always {
				c.differ(err)
				c.t.FailNow()
			} else if err != nil {
				failed = append(failed, pending[i])
			}
		}
		if len(failed) == 0 {
			return
		}
		if began.After(deadline) {
			errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
			c.differ(errs[0])
			c.t.Fatalf("after %s, %d probes still differ from the model:\n%v\n%s", wait.Timeout, len(errs), errors.Join(errs[:min(len(errs), 20)]...), c.routeTables())
		}
		pending = failed
		time.Sleep(time.Until(began.Add(time.Second)))
	}
}

func probeAll(list []expectation) []error { return probeInParallel(list, 128) }

func probeInParallel(list []expectation, limit int) []error {
	errs, slots := make([]error, len(list)), make(chan struct{}, limit)
	var probes sync.WaitGroup
	for i, x := range list {
		slots <- struct{}{}
		probes.Go(func() {
			errs[i] = x.run()
			<-slots
		})
	}
	probes.Wait()
	return errs
}

// routeTables is what each agent says of its peers, for the report of a failure.
func (c *scenarioCluster) routeTables() string {
	var b strings.Builder
	for _, node := range c.world.Members(c.world.On) {
		for _, noun := range []string{"node", "route"} {
			out, err := c.nodes[node].run(noun, "ls", "-o", "wide", "--timeout", "2s")
			fmt.Fprintf(&b, "%s ls on %s: %v\n%s", noun, c.nodes[node].name, err, out)
		}
	}
	return b.String()
}

// awaitEncryption waits until all paths between containers work without plain text.
func (c *scenarioCluster) awaitEncryption(now *observation) {
	var list []expectation
	for _, p := range now.world.Paths() {
		if p.At == scenario.AtContainer && p.Proto == "udp" && now.world.Reach(p) == scenario.Allowed {
			list = append(list, now.mustWork(p))
		}
	}
	wait.Until(c.t, "no switch sees plain text", func() error {
		for _, router := range c.siteRouters() {
			router.Run(c.t, "nft", "flush set bridge plain seen")
		}
		c.converge(list)
		return c.plainText()
	})
}

func (c *scenarioCluster) siteRouters() (out []*testx.NetNS) {
	for _, s := range c.sites {
		if len(s.switches) > 0 {
			out = append(out, s.switches[0].router)
		}
	}
	return out
}

var setElements = regexp.MustCompile(`(?s)elements = \{(.*?)\}`)

// plainText returns an error if a probe has travelled in plain text where the model forbids that.
// IPv6 never does (networks.md).
func (c *scenarioCluster) plainText() (err error) {
	read := func(where, set string, ns *testx.NetNS) {
		if seen := setElements.FindStringSubmatch(ns.Run(c.t, "nft", "list set "+set)); seen != nil {
			err = errors.Join(err, fmt.Errorf("plain text on %s, source . destination: %s", where, strings.Join(strings.Fields(seen[1]), " ")))
		}
	}
	read("the internet", "inet plain seen", c.internet.lan.Outside)
	read("the internet", "inet plain seen6", c.internet.lan.Outside)
	for _, router := range c.siteRouters() {
		read("a switch", "bridge plain seen6", router)
		if !c.world.MayBePlain() {
			read("a switch", "bridge plain seen", router)
		}
	}
	return err
}

// wantNoLeaks asks the containers for the datagrams of a step that should not have arrived.
func (c *scenarioCluster) wantNoLeaks(now *observation, step int) {
	for i, container := range now.world.Containers {
		if !now.world.On(container.Node) {
			continue
		}
		for _, leak := range c.leaks(c.containers[i].netns, controlAddress, step) {
			c.differ(fmt.Errorf("%s has received a forbidden datagram: %s", container.Name, leak))
		}
	}
}

// leaks returns the texts of a step's forbidden datagrams that a responder has received.
func (c *scenarioCluster) leaks(responder netnsRef, control netip.AddrPort, step int) (texts []string) {
	received, err := responder.exchange("tcp", control, "received\n", wait.Timeout)
	c.must(err)
	for line := range strings.SplitSeq(received, "\n") {
		if text, ok := strings.CutPrefix(line, leakTag(step)); ok {
			texts = append(texts, text)
		}
	}
	return texts
}
