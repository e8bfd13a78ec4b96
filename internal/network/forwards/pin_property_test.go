package forwards

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/portforward"
)

// walkContainers lists what a pinWalk can run. Containers are replicas if and only if they have the same group. The test
// states that by hand, so that it does not repeat the rules that it checks.
var walkContainers = []struct{ description, group string }{
	{"home/blue", "blue at home"},
	{"attic/blue", "blue in the attic"},
	{"home/green", "green"},
	{"home/edge named", "edge"},
	{"home/lan plain", "web at home"},
	{"attic/lan plain", "web in the attic"},
	{"home/test plain staging", "web in staging"},
	{"home/one alias", "one"},
	{"home/two alias", "two"},
	{"home/shop", "shop"},
	{"attic/shop", "shop"},
	{"home/red labelled", "the label"},
	{"attic/pink alias labelled", "the label"},
	{"server/rose labelled default", "the label"},
	{"attic/grey labelled staging", "the label in staging"},
	{"attic/nas external", "nas"},
	{"server/site", "site"},
	{"server/trial vpn", "trial"},
}

// pinWalk changes a pinBed at random, and checks after each round where the visitors arrive.
type pinWalk struct {
	*pinBed
	random    *rand.Rand
	pool      []string          // the descriptions that this walk uses
	groups    map[string]string // by the container's name
	hasLeader bool
	target    string // the group that the operator has last chosen
	steps     []string
}

// TestPortLeadsOnlyToItsTarget checks that, whatever starts, stops, is renamed or moves, a port leads to its recorded
// target, to a replica of it, or nowhere. It leads nowhere only if none of them runs, or if the listener cannot know.
func TestPortLeadsOnlyToItsTarget(t *testing.T) {
	t.Parallel()
	for seed := range uint64(400) {
		w := &pinWalk{pinBed: newPinBed(t), random: rand.New(rand.NewPCG(seed, 0)), hasLeader: seed%3 != 0, groups: map[string]string{}}
		w.staysUp, w.steps = true, []string{fmt.Sprintf("seed %d, leader %t", seed, w.hasLeader)}
		for _, i := range w.random.Perm(len(walkContainers))[:2+seed%8] {
			c := walkContainers[i]
			w.pool, w.groups[strings.Fields(c.description)[0]] = append(w.pool, c.description), c.group
		}
		w.step("+" + w.pool[0])
		w.choose(0)
		for range 40 {
			w.change()
		}
	}
}

// change makes one random change.
func (w *pinWalk) change() {
	first, second := w.pool[w.random.IntN(len(w.pool))], w.pool[w.random.IntN(len(w.pool))]
	i := w.find(strings.Fields(first)[0])
	switch kind := w.random.IntN(12); {
	case kind == 0:
		w.restartAgent()
	case kind == 1 && w.isCutOff:
		w.step("heal")
	case kind == 1:
		w.step("cut")
	case i < 0 && (len(w.hosts) == 0 || kind < 7):
		w.step("+" + first)
	case i < 0:
	case kind == 2 && w.hasLeader && !w.isCutOff:
		w.choose(i)
	case kind == 3:
		w.hosts[i].Unready = !w.hosts[i].Unready
		w.steps = append(w.steps, "the health of "+first+" changes")
		w.step()
	case kind == 4: // The container is recreated between two rounds.
		w.step("-"+first, "+"+first)
	case kind < 8 && w.find(strings.Fields(second)[0]) < 0: // A project is renamed, or moves to another machine.
		w.step("-" + first)
		w.step("+" + second)
	default:
		w.step("-" + first)
	}
}

// restartAgent restarts one agent. It forgets its Spec, as after a reboot, or its whole file, as after a replacement.
func (w *pinWalk) restartAgent() {
	node := w.cluster.Machines[w.random.IntN(len(w.cluster.Machines))].ID
	w.restart(node)
	state := w.states[node]
	state.Spec = portforward.Spec{}
	if w.random.IntN(2) == 0 {
		state = saved{}
	}
	w.states[node] = state
	w.steps = append(w.steps, "restart "+string(node))
	w.step()
}

// choose pins the port to a running container.
func (w *pinWalk) choose(i int) {
	name := nameOf(w.hosts[i])
	w.target = w.groups[name]
	w.step("!"+name, "masquerade")
}

// step applies changes between two rounds, and checks the result.
func (w *pinWalk) step(changes ...string) {
	for _, change := range changes {
		w.apply(change)
	}
	w.steps = append(w.steps, changes...)
	w.round()
	w.check()
	if w.hasLeader {
		w.replicate()
		w.check()
	}
}

func (w *pinWalk) check() {
	got := nameOf(w.reached())
	if got != "" && w.groups[got] != w.target {
		w.t.Fatalf("the port of %q leads to %s after: %s", w.target, got, strings.Join(w.steps, ", "))
	}
	for _, h := range w.hosts {
		if got == "" && !w.isCutOff && w.groups[nameOf(h)] == w.target {
			w.t.Fatalf("the port is closed although %s runs after: %s", nameOf(h), strings.Join(w.steps, ", "))
		}
	}
}
