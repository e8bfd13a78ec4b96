package agent

import (
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/events"
)

// simSteps is how many things happen in one simulated history.
const simSteps = 1000

// regressionSeeds have each found a bug. A change in the calls that the agent makes changes the
// histories, so each bug has a deterministic test as well.
var regressionSeeds = []uint64{
	80, 201, 400, 417, 556, 1213, 1909, 2612, 3193, 3665, 4106, 4874, 4977, 7254, 1003679, 1004632,
	53, 660, // an address is reclaimed from a finished container, and from an absent one
	3344, 9540, // only the requested address is reclaimed, and only during the request
	7878, // a pid is reused while the task's status is unknown
}

// envNumber returns the value of an environment variable, and whether it is set.
func envNumber(t *testing.T, name string) (uint64, bool) {
	t.Helper()
	s := os.Getenv(name)
	if s == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n, true
}

// sampleSeeds returns n consecutive seeds from 1. STELLAR_SEEDS overrides n, and
// STELLAR_FIRST_SEED the start.
func sampleSeeds(t *testing.T, n uint64) []uint64 {
	t.Helper()
	if count, ok := envNumber(t, "STELLAR_SEEDS"); ok {
		n = count
	}
	first, ok := envNumber(t, "STELLAR_FIRST_SEED")
	if !ok {
		first = 1
	}
	seeds := make([]uint64, n)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// simulateSeeds runs the history of each seed, on all processors.
func simulateSeeds(t *testing.T, seeds []uint64) {
	// The live heap is tiny: by default the collector takes a fifth of the time.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	var next, failed atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(seeds)); i = next.Add(1) - 1 {
				if w := simulateSeed(seeds[i], false); w.broken != "" && failed.Add(1) <= 100 {
					t.Errorf("%s\n\treplay: STELLAR_SEED=%d go test -tags grpcnotrace -run '^TestSimulate$' -v ./agent", w.broken, seeds[i])
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d of %d seeds failed", failed.Load(), len(seeds))
}

// simulateSeed runs one history until its end or its first broken promise.
func simulateSeed(seed uint64, keep bool) *world {
	w := newWorld(seed)
	w.trace.keep = keep
	for w.steps < simSteps && w.broken == "" {
		w.step()
		w.check()
	}
	if w.broken == "" {
		w.settle()
	}
	return w
}

// step lets one thing happen: to the machine, to the cluster, or in the agent.
func (w *world) step() {
	w.steps++
	w.now += time.Duration(w.rng.IntN(2000)) * time.Microsecond
	if w.life != nil && w.life.dead && w.depth == 0 {
		w.life = nil
	}
	n := w.rng.IntN(1000)
	switch {
	case w.life == nil && w.depth == 0 && n < 300:
		w.boot()
	case n < 330:
		w.user()
	case n < 350:
		w.cluster()
	case n < 365:
		w.containerd()
	case n < 368 && w.depth == 0:
		w.die()
	case w.life == nil || w.life.dead:
		w.pause(w.rng.IntN(1000) < 20)
	case n < 560 && len(w.c.hints) > 0:
		w.c.deliver()
	case n < 600 && len(w.over)+len(w.lost) > 0:
		w.notice()
	case n < 625:
		w.list()
	case n < 675:
		w.round()
	default:
		if wait, endPass := w.pass(); !endPass {
			w.sleep(wait)
		}
	}
}

// sleep goes to when the next container is due, or some of the way.
func (w *world) sleep(wait time.Duration) {
	w.now += min(wait, time.Duration(w.rng.Int64N(int64(2*time.Second))))
	w.pause(w.luck(10))
}

// pause lets much time pass, sometimes.
func (w *world) pause(long bool) {
	switch {
	case !long:
	case w.luck(100):
		w.now += 11 * time.Minute
	default:
		w.now += time.Duration(w.rng.Int64N(int64(90 * time.Second)))
	}
}

// notice delivers what pidfds and the watch of links tell.
func (w *world) notice() {
	if len(w.over) > 0 && (len(w.lost) == 0 || w.luck(500)) {
		tell := w.over[0]
		w.over = w.over[1:]
		tell()
		return
	}
	o := w.lost[0]
	w.lost = w.lost[1:]
	if !w.faults || w.luck(800) {
		w.trace.line("link lost").owner(o).end(w)
		w.life.agent.Lost(o, "its link has disappeared")
	}
}

// list brings the connection to containerd and its listings forward.
func (w *world) list() {
	l := w.life
	switch {
	case l.connected && (!w.c.up || l.server != w.c.starts):
		l.connected, l.listing = false, nil
		l.agent.Connected(false, events.ErrNotConnected)
		w.trace.line("disconnected").end(w)
	case !w.c.up:
	case !l.connected:
		l.connected, l.listed, l.server = true, false, w.c.starts
		l.agent.Connected(true, nil)
		w.trace.line("connected").end(w)
	case l.listing == nil:
		l.listing = w.c.beginList()
	default:
		w.c.endList(l)
	}
}

// cluster changes what the log does.
func (w *world) cluster() {
	switch n := w.rng.IntN(10); {
	case n < 2 && w.s.leader:
		w.s.leader = false
		w.trace.line("no leader").end(w)
	case n < 6:
		if !w.s.leader {
			w.trace.line("leader").end(w)
		}
		w.s.leader = true
		w.s.catchUp()
	case len(w.s.late) > 0:
		w.s.lateComes()
	}
}

// containerd stops, starts, or comes back without its data.
func (w *world) containerd() {
	switch {
	case !w.c.up:
		w.c.up = true
		w.c.starts++
		if w.luck(150) {
			w.c.lose()
		}
		w.trace.line("containerd up").end(w)
	case w.luck(250):
		w.c.up = false
		w.c.hints = nil
		w.trace.line("containerd down").end(w)
	}
}

// die ends the agent, or the whole machine.
func (w *world) die() {
	if w.life != nil {
		w.life.dead = true
	}
	w.life = nil
	if !w.luck(200) {
		w.trace.line("agent killed").end(w)
		return
	}
	w.trace.line("reboot").end(w)
	w.k.reboot()
	w.disk.reboot()
	w.over, w.lost, w.c.hints, w.c.orphans = nil, nil, nil, nil
	w.c.up = true
	for _, x := range w.c.slots {
		if x != nil {
			x.proc, x.Task, x.changed = nil, nil, w.now
			if x.join != nil { // its pin is gone too: it has its own from now on
				x.hadOwnNetwork = x.join.ownNetwork
				x.join, x.NetNS, x.NetNSPath = nil, events.NetNSNew, ""
			}
		}
	}
}

// user does one thing to one container.
func (w *world) user() {
	if n := len(w.c.orphans); n > 0 && w.luck(150) {
		i := w.rng.IntN(n)
		p := w.c.orphans[i]
		w.c.orphans = append(w.c.orphans[:i], w.c.orphans[i+1:]...)
		w.k.kill(p)
		return
	}
	i, n := w.rng.IntN(len(simKeys)), w.rng.IntN(100)
	x := w.c.slots[i]
	switch {
	case !w.c.up:
		if x != nil && x.proc != nil && n < 30 {
			w.k.kill(x.proc)
		}
	case x == nil:
		w.c.create(i)
	case n < 8:
		x.Labels, x.changed = w.c.labels(), w.now
		w.c.tell(x.Key, events.ContainerUpdate, 0)
	case x.Task == nil && n < 75:
		w.c.task(x)
	case x.Task == nil:
		w.c.remove(i)
	case x.Task.Status == events.TaskCreated && n < 75 && !x.proc.dead:
		w.c.run(x)
	case n < 80: // the record goes first
		w.c.remove(i)
	case n < 86:
		w.k.kill(x.proc) // containerd sees it later, or never
	default:
		w.c.exit(x)
	}
}

// settle ends all faults and lets time pass until everything has had its chance.
func (w *world) settle() {
	w.trace.line("faults end").end(w)
	w.faults = false
	w.c.up, w.s.leader = true, true
	for len(w.s.late) > 0 {
		w.s.lateComes()
	}
	w.s.catchUp()
	if w.life == nil || w.life.dead {
		w.life = nil
		w.boot()
	}
	for minute := 0; minute < 14 && w.broken == ""; minute++ {
		for range 3 {
			w.list()
		}
		end := w.now + time.Minute
		for n := 0; w.now < end && w.broken == ""; n++ {
			if n > 3000 {
				w.breaks("it does not settle: %d passes in a minute", n)
			}
			w.calmly(end)
		}
		w.round()
		w.check()
	}
	if w.broken == "" {
		w.round()
		w.checkEnd()
	}
}

// calmly lets the next thing happen that is due before end.
func (w *world) calmly(end time.Duration) {
	switch {
	case len(w.c.hints) > 0:
		w.c.deliver()
	case len(w.over)+len(w.lost) > 0:
		w.notice()
	default:
		if wait, endPass := w.pass(); !endPass {
			w.now = min(w.now+wait+time.Millisecond, end)
		}
	}
}
