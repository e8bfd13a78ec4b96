package inventory

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/externaladmin"
)

// The types of the events about a service.
const (
	eventServiceDown = "service-down"
	eventServiceUp   = "service-up"
)

const (
	// lossDelay is how long a service must lack a ready replica to get an event. In that time, the engine records
	// whether a user has stopped the container.
	lossDelay = time.Second
	// watchTime is how long a node remembers a service that no longer concerns it. So the event service-up follows also
	// if the container was deleted and created again.
	watchTime = 24 * time.Hour
	// After a round, the Watcher pauses for watchDivisor times as long as it took to read the hosts, within these bounds.
	watchDivisor                 = 50
	minWatchPause, maxWatchPause = 20 * time.Millisecond, 2 * time.Second
	// A reading of this node's containers stays valid for readingAge if nothing has changed for quietTime before it.
	// Within quietTime, a container's state may change without an event, as at the end of a crash loop.
	quietTime, readingAge = 15 * time.Second, 5 * time.Minute
	// scrapeTimeout limits the calls to the engines and the probes of external services for one scrape.
	scrapeTimeout = 2 * time.Second
)

// Watcher notices the services that have no ready replica, for events and metrics. It watches each service with a
// replica on this node, because only this node knows why its containers have stopped. It also watches each service with
// an unreachable replica.
//
// The Watcher asks no other node. It reads this node's containers after a service is lost, and for a scrape.
type Watcher struct {
	view     func() clusterView
	readOwn  func(context.Context) ([]api.ServiceInstance, error)
	external func(context.Context) []api.ExternalService
	record   func(kind, subject, message string)

	loop    *loop.Loop
	changed atomic.Pointer[time.Time] // when Changed was last called
	reading atomic.Pointer[reading]   // by the last scrape; nil before the first
	watched map[ServiceID]*watch      // only Run accesses it
}

// watch is the state of one watched service.
type watch struct {
	left      time.Time // since when it has had no running replica here and no unreachable one; otherwise zero
	lost      time.Time // since when it has had no ready replica; zero while it has one
	ofCompose bool      // compose has made its containers, and deletes them when its user says so
	isDown    bool      // the latest event was service-down
}

// reading is a list of this node's replicas, with the time at which its collection began.
type reading struct {
	items []api.ServiceInstance
	began time.Time
}

// NewWatcher returns the Watcher of the named node. It reads the parts only in Run and ReadyReplicas.
func NewWatcher(node string, p *service.Parts) *Watcher {
	w := newWatcher()
	w.view = func() clusterView { return viewCluster(p, node, "") }
	w.readOwn = func(ctx context.Context) ([]api.ServiceInstance, error) {
		r, err := ownServices(ctx, p, node, "")
		return r.items, err
	}
	w.external = func(ctx context.Context) []api.ExternalService { return externaladmin.List(ctx, p, node) }
	w.record = func(kind, subject, message string) { p.Agent.Record(kind, subject, message) }
	return w
}

func newWatcher() *Watcher {
	w := &Watcher{loop: loop.New(loop.Config{}), watched: map[ServiceID]*watch{}}
	w.Changed()
	return w
}

// Changed says that a container, a host of the zone or the state of a machine may have changed. It does not block.
func (w *Watcher) Changed() {
	w.changed.Store(new(time.Now()))
	w.loop.Wake()
}

// Run records the events until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	w.loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		v := w.view()
		due, next := w.follow(group(v.running, v.placements), began)
		pause := min(max(watchDivisor*time.Since(began), minWatchPause), maxWatchPause)
		if len(due) > 0 {
			w.reportLosses(ctx, v, due)
		}
		chans.Sleep(ctx, pause)
		return next, nil
	})
	return nil
}

// follow updates the watched services from the running replicas, and records the events service-up. It returns the
// services that have had no ready replica for lossDelay, and the time until another one may be due, or 0.
func (w *Watcher) follow(services []Service, now time.Time) (due []ServiceID, next time.Duration) {
	isReady, concernsNode := map[ServiceID]bool{}, map[ServiceID]bool{}
	for _, s := range services {
		id := s.ServiceID
		isReady[id], concernsNode[id] = s.ready() > 0, s.has(isLocal) || s.has(isUnreachable)
		// A new service on this node is not watched until it has been ready.
		hasBeenReady := isReady[id] || s.has(isUnreachable)
		if w.watched[id] == nil && concernsNode[id] && hasBeenReady {
			w.watched[id] = &watch{ofCompose: s.Replicas[0].Project != ""}
		}
	}
	w.expire(concernsNode, now)
	for id, state := range w.watched {
		switch {
		case isReady[id]:
			if state.isDown {
				w.record(eventServiceUp, id.subject(), "a replica is ready again")
			}
			state.lost, state.isDown = time.Time{}, false
		case state.isDown:
		case state.lost.IsZero():
			state.lost, next = now, lossDelay
		case now.Sub(state.lost) < lossDelay:
			next = lossDelay
		default:
			due = append(due, id)
		}
	}
	return due, next
}

// expire forgets the services that have not concerned this node for watchTime.
func (w *Watcher) expire(concernsNode map[ServiceID]bool, now time.Time) {
	for id, state := range w.watched {
		switch {
		case concernsNode[id]:
			state.left = time.Time{}
		case state.left.IsZero():
			state.left = now
		case now.Sub(state.left) > watchTime:
			delete(w.watched, id)
		}
	}
}

// reportLosses records the event service-down for each of the services, unless nobody expects it to serve.
func (w *Watcher) reportLosses(ctx context.Context, v clusterView, lost []ServiceID) {
	own, err := w.readOwn(ctx)
	if ctx.Err() != nil {
		return
	}
	services := v.withOwn(own)
	for _, id := range lost {
		i := slices.IndexFunc(services, func(s Service) bool { return s.ServiceID == id })
		var reason string
		switch {
		case i >= 0 && services[i].ready() == 0 && services[i].has(shouldServe):
			reason = services[i].WhyNotReady()
		case i < 0 && err != nil:
			reason = err.Error()
		case i < 0 && !w.watched[id].ofCompose:
			reason = "no node reports a running container of the service"
		default:
			delete(w.watched, id)
			continue
		}
		w.watched[id].isDown = true
		w.record(eventServiceDown, id.subject(), "no ready replica: "+reason)
	}
}

// withOwn returns the services of this node's reported replicas and of the other nodes' running ones.
func (v *clusterView) withOwn(own []api.ServiceInstance) []Service {
	others := slices.DeleteFunc(slices.Clone(v.running), func(s api.ServiceInstance) bool { return s.Local })
	return group(append(v.complete(v.self, report{items: own}), others...), v.placements)
}

// ReadyReplicas returns the number of ready replicas in the cluster for each watched service, by its name. It omits
// the services that nobody expects to serve, and those whose engine does not answer. It includes this node's external
// services, which it probes.
func (w *Watcher) ReadyReplicas() map[string]int {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	v := w.view()
	var own []api.ServiceInstance
	for _, s := range w.external(ctx) {
		s.Readiness = v.externalReadiness(s)
		own = append(own, externalReplica(s))
	}
	counts := map[string]int{}
	for _, s := range v.withOwn(append(own, w.ownReplicas(ctx)...)) {
		isWatched := s.has(isLocal) || s.has(isUnreachable)
		mayBeReady := s.ready() == 0 && s.has(isUnknown)
		if !isWatched || !s.has(shouldServe) || mayBeReady {
			continue
		}
		// Of several services with one name, the worst counts.
		if other, exists := counts[s.subject()]; !exists || s.ready() < other {
			counts[s.subject()] = s.ready()
		}
	}
	return counts
}

// ownReplicas returns this node's replicas. It reuses the last reading while the node is idle.
func (w *Watcher) ownReplicas(ctx context.Context) []api.ServiceInstance {
	last := w.reading.Load()
	if last != nil && last.began.Sub(*w.changed.Load()) > quietTime && time.Since(last.began) < readingAge {
		return last.items
	}
	began := time.Now()
	items, err := w.readOwn(ctx)
	if err == nil {
		w.reading.Store(&reading{items: items, began: began})
	}
	return items
}
