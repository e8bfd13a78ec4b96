// Package startwatch reports whether the containers that a nerdctl command starts get their networks. nerdctl cannot tell,
// because it does not wait for the agent under --net none. The package runs in the CLI. Start with watch.go.
//
// The containers must have the label stellar.io/strict=true, which makes the agent kill a rejected container before its
// program runs. A Watch reads the reason from the agent's events, and keeps a restart policy from starting the container
// again.
package startwatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine"
)

const (
	agentGrace    = 3 * time.Second // how long to wait for a restarting agent
	callTimeout   = 10 * time.Second
	retryInterval = 100 * time.Millisecond
)

// A Watch subscribes to these agent events. It uses "bound" only to learn a container's name early, because a container with
// --rm may be gone soon after it is rejected.
const (
	eventBound    = "bound"
	eventAttached = "attached"
	eventReject   = "reject"
	eventKill     = "kill"
)

// Watch follows the containers of one nerdctl command. Create it with Start.
type Watch struct {
	agent    *client.Client
	cli      engine.Client
	match    func(api.Endpoint) bool
	since    time.Time
	failed   chan struct{}
	attached chan struct{}
	stop     context.CancelFunc
	follower sync.WaitGroup

	mu       sync.Mutex              // guards the fields below
	known    map[string]api.Endpoint // keyed by NAMESPACE/CONTAINER
	failures map[string]failure      // by container ID
	firstUp  map[string]time.Time    // when each container was first attached, by ID
	warnings []string
}

// failure records why a container did not get its networks.
type failure struct {
	name, reason string
}

// Start begins watching containers. Call it before running nerdctl, and call Close when done. Start fails if the agent
// is not ready within a few seconds.
//
// The `match` callback reports whether an endpoint belongs to the command. It may use the endpoint's Namespace,
// Container and Name fields, and must be safe for concurrent use.
func Start(ctx context.Context, agent *client.Client, cli engine.Client, match func(api.Endpoint) bool) (*Watch, error) {
	if err := AwaitAgent(ctx, agent); err != nil {
		return nil, err
	}
	w := &Watch{
		agent: agent, cli: cli, match: match, since: time.Now(),
		failed: make(chan struct{}), attached: make(chan struct{}),
		known: map[string]api.Endpoint{}, failures: map[string]failure{}, firstUp: map[string]time.Time{},
	}
	ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx)) // Keep watching after Ctrl-C, because Finish still runs.
	w.follower.Go(func() {
		for {
			_ = w.readEvents(ctx, true) // Retry after errors. Finish reports an agent that stays down.
			if !chans.Sleep(ctx, retryInterval) {
				return
			}
		}
	})
	return w, nil
}

// AwaitAgent waits up to agentGrace for the agent to list its endpoints. It returns the last error if that does not happen.
func AwaitAgent(ctx context.Context, agent *client.Client) error {
	for deadline := time.Now().Add(agentGrace); ; {
		_, err := endpoints(ctx, agent)
		code := api.CodeOf(err)
		if code != api.CodeUnreachable && code != api.CodeNotInitialized || time.Now().After(deadline) {
			return err
		}
		if !chans.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

func endpoints(ctx context.Context, agent *client.Client) ([]api.Endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return agent.Endpoints(ctx, "")
}

// Close stops watching.
func (w *Watch) Close() {
	w.stop()
	w.follower.Wait()
}

// Failed returns a channel that is closed when the first container has failed.
func (w *Watch) Failed() <-chan struct{} { return w.failed }

// Attached returns a channel that is closed when the first container has got an interface.
func (w *Watch) Attached() <-chan struct{} { return w.attached }

// Err returns nil, or an error with api.CodeUnhealthy that names the containers that have failed so far.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var lines []string
	for _, f := range w.failures {
		lines = append(lines, "container "+f.name+" cannot get its network: "+f.reason)
	}
	if lines == nil {
		return nil
	}
	slices.Sort(lines)
	return api.Errorf(api.CodeUnhealthy, "%s", strings.Join(lines, "\n"))
}

// Warnings returns the non-fatal problems that Finish encountered.
func (w *Watch) Warnings() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.warnings)
}

func (w *Watch) warn(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.warnings = append(w.warnings, text)
}

// readEvents handles the agent's events since Start. It is safe to process an event more than once.
func (w *Watch) readEvents(ctx context.Context, follow bool) error {
	query := api.EventQuery{Follow: follow, Since: w.since, Types: []string{eventBound, eventAttached, eventReject, eventKill}}
	return w.agent.Events(ctx, query, func(event api.Event) error {
		e := w.endpointOf(ctx, event.Subject)
		switch {
		case event.Type == eventBound || !w.match(e):
		case event.Type == eventAttached:
			w.mu.Lock()
			closeOnce(w.attached)
			if _, ok := w.firstUp[e.Container]; !ok {
				w.firstUp[e.Container] = event.Time
			}
			w.mu.Unlock()
		default:
			w.failAt(event.Time, e.Container, e.Name, event.Message)
		}
		return nil
	})
}

// endpointOf returns the endpoint that an event refers to. Its Name is empty if the container is gone.
func (w *Watch) endpointOf(ctx context.Context, subject string) api.Endpoint {
	w.mu.Lock()
	e, ok := w.known[subject]
	w.mu.Unlock()
	if ok {
		return e
	}
	ref := api.ParseEndpointRef(subject)
	list, _ := w.agent.Endpoints(ctx, ref.Namespace) // An error only leaves the name empty.
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range list {
		if e.Name != "" {
			w.known[e.Namespace+"/"+e.Container] = e
		}
	}
	if e, ok := w.known[subject]; ok {
		return e
	}
	return api.Endpoint{Namespace: ref.Namespace, Container: ref.Container}
}

// fail records a container's first failure.
func (w *Watch) fail(id, name, reason string) { w.failAt(time.Now(), id, name, reason) }

// failAt records a container's first failure. A failure is ignored if it occurs long after the container was attached.
// Such a container has started successfully and may hold data, so Finish must not remove it.
func (w *Watch) failAt(at time.Time, id, name, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if up, ok := w.firstUp[id]; ok && at.Sub(up) > 2*attachTimeout {
		return
	}
	if _, ok := w.failures[id]; !ok {
		w.failures[id] = failure{cmp.Or(name, id), reason}
	}
	closeOnce(w.failed)
}

// failedIDs returns the containers that have failed so far.
func (w *Watch) failedIDs() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.failures))
}

// closeOnce closes c if it is open. The caller holds the Watch's lock.
func closeOnce(c chan struct{}) {
	if !chans.Closed(c) {
		close(c)
	}
}
