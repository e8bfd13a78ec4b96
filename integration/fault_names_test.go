//go:build release

package integration

import (
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faults"
)

// life is what a name stands for at the moment: since its last change was seen on all nodes, "" for
// nothing.
type life struct{ addr string }

// TestFaultNames: the container behind a name is replaced again and again, on one node and the other,
// while 50 clients ask for it and agents are killed. No answer has an address whose container
// has gone, and no name of a living container is denied.
func TestFaultNames(t *testing.T) {
	faults.Seed(t, "./integration")
	const times = 20
	nodes := startClusterOf(t, 2, nodeOptions{})
	var asks []*asker
	for _, n := range nodes {
		id := unique("ask")
		n.start(id)
		asks = append(asks, n.asker(id))
	}
	always := nodes[0].start(unique("always"), "hostname", "always").Address
	asks[1].becomes("always"+inDefault, always)

	var now atomic.Pointer[life] // nil: it is changing
	var asked, denied, stale atomic.Int64
	end := make(chan struct{})
	var clients sync.WaitGroup
	for i := range 50 {
		ask := asks[i%2].another()
		clients.Go(func() {
			for pause := time.NewTicker(20 * time.Millisecond); ; {
				select {
				case <-end:
					pause.Stop()
					return
				case <-pause.C:
				}
				if got, err := ask.ask("always" + inDefault); err != nil || !slices.Equal(got, []string{always}) {
					denied.Add(1)
					t.Errorf("a living name: %v %v", got, err)
				}
				before := now.Load()
				got, err := ask.ask("changing" + inDefault)
				asked.Add(2)
				switch {
				case before == nil || before != now.Load():
				case before.addr == "" && len(got) > 0:
					stale.Add(1)
					t.Errorf("%v is answered, and nobody has the name", got)
				case before.addr != "" && !slices.Equal(got, []string{before.addr}):
					denied.Add(1)
					t.Errorf("%v %v is answered, it is %s", got, err, before.addr)
				}
			}
		})
	}
	var known, gone []time.Duration
	for i := range times {
		n := nodes[i%2]
		id := unique("life")
		now.Store(nil)
		addr := n.start(id, "hostname", "changing").Address
		known = append(known, everywhere(asks, "changing"+inDefault, addr))
		now.Store(&life{addr})
		if i%5 == 4 { // the other node's agent dies, too
			other := nodes[1-i%2]
			_ = other.stopAgent(syscall.SIGKILL)
			other.returns()
		}
		now.Store(nil)
		if err := n.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
		gone = append(gone, everywhere(asks, "changing"+inDefault))
		now.Store(&life{})
	}
	close(end)
	clients.Wait()
	if stale.Load()+denied.Load() > 0 {
		t.Errorf("%d stale answers, %d living names denied", stale.Load(), denied.Load())
	}
	faults.Report(t, faults.RealContainerd, "the container behind a name replaced, 50 clients ask", "%d times, %d questions: 0 stale answers, 0 living names denied; known on all nodes after %s (99 %%: %s), gone after %s (99 %%: %s)",
		times, asked.Load(), quantile(known, 0.5), quantile(known, 0.99), quantile(gone, 0.5), quantile(gone, 0.99))
}

// everywhere waits until all askers get these addresses for a name, and returns how long that took.
func everywhere(asks []*asker, name string, want ...string) (took time.Duration) {
	began := time.Now()
	for _, a := range asks {
		a.becomes(name, want...)
	}
	return time.Since(began).Round(time.Millisecond)
}

func quantile(all []time.Duration, q float64) time.Duration {
	all = slices.Sorted(slices.Values(all))
	return all[min(len(all)-1, int(q*float64(len(all))))]
}
