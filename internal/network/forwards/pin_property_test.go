package forwards

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/project"
)

// walkContainers lists what a pinWalk can run. Only the two containers of project shop are replicas.
var walkContainers = []string{
	"home/blue", "home/green", "home/edge named", "home/lan plain", "home/one alias", "home/two alias", "home/shop",
	"attic/blue", "attic/shop", "attic/nas external", "server/site", "server/trial",
}

// pinWalk changes a pinBed at random, and checks after each round where the visitors arrive.
type pinWalk struct {
	*pinBed
	random    *rand.Rand
	pool      []string // the part of walkContainers that this walk uses
	hasLeader bool
	target    string // the container that visitors last reached, as long as it has run since
	steps     []string
}

// TestPortNeverLeavesRunningTarget checks that a port whose target still runs leads nowhere else, except to a replica or
// by `port add --pin`.
func TestPortNeverLeavesRunningTarget(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		w := &pinWalk{pinBed: newPinBed(t), random: rand.New(rand.NewPCG(seed, 0)), hasLeader: seed%3 != 0}
		w.staysUp, w.cluster.Splits = true, project.Splits{"shop": {"attic", "home"}}
		w.steps = []string{fmt.Sprintf("seed %d, leader %t", seed, w.hasLeader)}
		for _, i := range w.random.Perm(len(walkContainers))[:2+seed%4] {
			description := walkContainers[i]
			if seed%5 == 0 { // In a managed network, one project's name on two machines would make replicas.
				description = strings.Replace(description, "attic/blue", "attic/red", 1) + " managed"
			}
			w.pool = append(w.pool, description)
		}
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
	case i < 0 && (len(w.hosts) == 0 || kind < 6):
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

// restartAgent restarts one agent. It forgets its Spec, as after a reboot.
func (w *pinWalk) restartAgent() {
	node := w.cluster.Machines[w.random.IntN(len(w.cluster.Machines))].ID
	w.restart(node)
	state := w.states[node]
	state.Spec = portforward.Spec{}
	w.states[node] = state
	w.steps = append(w.steps, "restart "+string(node))
	w.step()
}

// choose pins the port to a running container, with the selector that a fix would print.
func (w *pinWalk) choose(i int) {
	d := w.states["server"].Directory
	choices := d.Choices(w.cluster.Ports[0])
	chosen := slices.IndexFunc(choices, func(c Choice) bool { return c.IsSame(d.TargetOf(w.hosts[i])) })
	w.target = nameOf(w.hosts[i])
	w.step("!" + choices[chosen].Selector)
	w.wantReturned("")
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
	if w.find(w.target) < 0 {
		w.target = ""
	}
	got := w.reached()
	isReplica := strings.HasSuffix(got, "/shop") && strings.HasSuffix(w.target, "/shop")
	// A pin that only the listener knows fails closed: after a namesake has replaced its target unseen, and on the node of a
	// replica.
	hasOwnPin := len(w.states["server"].Directory.unreplicatedPins("server")) > 0
	failsClosed := hasOwnPin && (slices.Contains(w.steps, "cut") || strings.HasSuffix(w.target, "/shop"))
	switch {
	case got == "" && w.isCutOff:
		return
	case got == "" && failsClosed:
	case w.target != "" && got != w.target && !isReplica:
		w.t.Fatalf("the port leaves %s for %q after: %s", w.target, got, strings.Join(w.steps, ", "))
	case got == "" && w.routes["server"].Problem.Code == "" && w.hasLeader:
		w.t.Fatalf("the listener forwards to a node that delivers nothing after: %s", strings.Join(w.steps, ", "))
	}
	w.target = got
}
