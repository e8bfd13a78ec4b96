// Package startwatch tells whether the containers that a nerdctl command starts get their
// networks. nerdctl cannot: under --net none it does not wait for the agent.
//
// The containers must have the label stellar.io/strict=true. The agent then keeps a rejected one
// from its first instruction and kills it, whether or not anybody watches. A Watch adds the reason,
// from the agent's events, and keeps a restart policy from starting the container again.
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
	agentGrace    = 3 * time.Second // for an agent that restarts
	callTimeout   = 10 * time.Second
	retryInterval = 100 * time.Millisecond
)

// The agent's events that matter here. "bound" only tells a container's name early: under --rm it
// may be gone soon after its rejection.
const (
	eventBound    = "bound"
	eventAttached = "attached"
	eventReject   = "reject"
	eventKill     = "kill"
)

// Watch follows the containers of one nerdctl command. Make it with Start.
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
	known    map[string]api.Endpoint // by an event's subject
	failures map[string]failure      // by container ID
	firstUp  map[string]time.Time    // of the first attach, by container ID
	warnings []string
}

// failure is a container that has not got its networks.
type failure struct {
	name, reason string
}

// Start begins to watch; call it before nerdctl. match selects the command's containers by an
// endpoint's Namespace, Container and Name, and is called concurrently. Start returns the agent's
// error if that cannot attach containers for some seconds. The caller must call Close.
func Start(ctx context.Context, agent *client.Client, cli engine.Client, match func(api.Endpoint) bool) (*Watch, error) {
	if err := AwaitAgent(ctx, agent); err != nil {
		return nil, err
	}
	w := &Watch{
		agent: agent, cli: cli, match: match, since: time.Now(),
		failed: make(chan struct{}), attached: make(chan struct{}),
		known: map[string]api.Endpoint{}, failures: map[string]failure{}, firstUp: map[string]time.Time{},
	}
	ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx)) // Finish follows an interrupt, too
	w.follower.Go(func() {
		for {
			_ = w.readEvents(ctx, true) // the agent may restart; Finish notices one that stays away
			if !chans.Sleep(ctx, retryInterval) {
				return
			}
		}
	})
	return w, nil
}

// AwaitAgent returns nil as soon as the agent knows its endpoints, else its error after a few seconds.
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

// Warnings returns what Finish could not do, apart from its result.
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

// readEvents handles the agent's events since Start. Handling one twice changes nothing.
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

// endpointOf identifies the subject of an event. The name is missing if the container is gone.
func (w *Watch) endpointOf(ctx context.Context, subject string) api.Endpoint {
	w.mu.Lock()
	e, ok := w.known[subject]
	w.mu.Unlock()
	if ok {
		return e
	}
	ref := api.ParseEndpointRef(subject)
	list, _ := w.agent.Endpoints(ctx, ref.Namespace) // after an error the name is missing, too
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

// failAt ignores a container that has had its networks: had one been missing, the agent would have
// killed it long before. It may have data by now.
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
