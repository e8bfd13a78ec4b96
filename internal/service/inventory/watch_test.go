package inventory

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

// watchedNode is the node a with a running Watcher. Use it in a synctest bubble.
type watchedNode struct {
	*Watcher
	mu       sync.Mutex // guards the fields below
	replicas []api.ServiceInstance
	reads    int
	events   []string
}

func startWatchedNode(t *testing.T) *watchedNode {
	t.Helper()
	n := &watchedNode{Watcher: newWatcher()}
	selected := func(keep func(api.ServiceInstance) bool) []api.ServiceInstance {
		n.mu.Lock()
		defer n.mu.Unlock()
		return slices.DeleteFunc(slices.Clone(n.replicas), func(s api.ServiceInstance) bool { return !keep(s) })
	}
	n.view = func() clusterView {
		return clusterView{self: "a", running: selected(func(s api.ServiceInstance) bool { return s.State == api.ServiceRunning })}
	}
	n.readOwn = func(context.Context) ([]api.ServiceInstance, error) {
		n.mu.Lock()
		n.reads++
		n.mu.Unlock()
		return selected(func(s api.ServiceInstance) bool { return s.Local }), nil
	}
	n.external = func(context.Context) []api.ExternalService { return nil }
	n.record = func(kind, subject, _ string) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.events = append(n.events, kind+" "+subject)
	}
	go func() { _ = n.Run(t.Context()) }() // Run returns no error, and the bubble waits for it.
	return n
}

// set replaces the cluster's containers, and lets time pass.
func (n *watchedNode) set(duration time.Duration, replicas ...api.ServiceInstance) {
	n.mu.Lock()
	n.replicas = replicas
	n.mu.Unlock()
	n.Changed()
	time.Sleep(duration)
	synctest.Wait()
}

func onB(s api.ServiceInstance, readiness api.Readiness) api.ServiceInstance {
	s.Node, s.Local, s.Readiness = "b", false, readiness
	return s
}

func TestServiceEvents(t *testing.T) {
	t.Parallel()
	type step = []api.ServiceInstance
	ready, failing := container("pg1", api.ServiceRunning), container("pg1", api.ServiceRunning, failsProbe)
	crashed, composed := container("pg1", api.ServiceCrashed), container("pg1", api.ServiceRunning, ofCompose)
	remote, downAndUp := onB(ready, api.ReplicaReady), []string{"service-down db", "service-up db"}
	for _, tt := range []struct {
		name  string
		steps []step
		want  []string
	}{
		{"a slow start", []step{{failing}, {ready}}, nil},
		{"the probe fails", []step{{ready}, {failing}, {crashed}, {ready}}, downAndUp},
		{"deleted and created again", []step{{ready}, {}, {ready}}, downAndUp},
		{"another replica is ready", []step{{ready, remote}, {crashed, remote}}, nil},
		{"a job finishes", []step{{ready}, {container("pg1", api.ServiceCompleted)}, {ready}}, nil},
		{"compose stops it", []step{{composed}, {container("pg1", api.ServiceStopped, ofCompose)}, {composed}, {}}, nil},
		{"compose deletes a labelled container", []step{{container("run", api.ServiceRunning, ofCompose, withLabel)}, {}}, nil},
		{"a compose service crashes", []step{{composed}, {container("pg1", api.ServiceCrashed, ofCompose)}}, []string{"service-down shop/db"}},
		{"another node reports its own service", []step{{remote}, {onB(ready, api.ReplicaProbeFails)}, {remote}}, nil},
		{"another machine dies", []step{{remote}, {onB(ready, api.ReplicaUnreachable)}, {remote}}, downAndUp},
	} {
		for _, between := range []time.Duration{time.Minute, 2 * watchTime} {
			t.Run(tt.name+" after "+between.String(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					n := startWatchedNode(t)
					for _, replicas := range tt.steps {
						n.set(between, replicas...)
					}
					if diff := cmp.Diff(tt.want, n.events); diff != "" {
						t.Errorf("(-want +got):\n%s", diff)
					}
				})
			})
		}
	}
}

// Each of two nodes sees its own replica go first, while the other's still seems ready.
func TestReplicasStopAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startWatchedNode(t)
		ready, crashed := container("pg1", api.ServiceRunning), container("pg1", api.ServiceCrashed)
		n.set(2*watchTime, ready, onB(ready, api.ReplicaReady))
		n.set(lossDelay/2, crashed, onB(ready, api.ReplicaReady))
		n.set(time.Minute, crashed)
		if diff := cmp.Diff([]string{"service-down db"}, n.events); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestIdleNodeReadsNoContainers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startWatchedNode(t)
		stopped := container("web", api.ServiceStopped, ofCompose)
		n.set(time.Hour, container("pg1", api.ServiceRunning), stopped)
		if n.reads != 0 {
			t.Errorf("%d readings without a change or a scrape", n.reads)
		}
		scrape := func(want int) {
			t.Helper()
			if diff := cmp.Diff(map[string]int{"db": want}, n.ReadyReplicas()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		}
		for range 10 {
			scrape(1)
			time.Sleep(15 * time.Second)
		}
		if n.reads != 1 {
			t.Errorf("ten scrapes have read the containers %d times, want once", n.reads)
		}
		n.set(0, container("pg1", api.ServiceCrashed), stopped)
		scrape(0)
	})
}

// A container may be serving while its engine does not answer, as with Docker's live-restore.
func TestUnknownServiceHasNoMetric(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startWatchedNode(t)
		n.set(time.Minute, container("pg1", api.ServiceUnknown, ofCompose))
		if got := n.ReadyReplicas(); len(got) > 0 {
			t.Errorf("got %v, want no service", got)
		}
	})
}
