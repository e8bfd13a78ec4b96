package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
)

// client is one that waits: with the parked init process pid, for its network (a CNI plugin or
// a runtime's hook, and containerd may not know the task yet); with pid 0, for an endpoint to
// go, or for that of an attachment without a container.
type client struct {
	pid   int
	since time.Time // a time at which the process existed
	n     int       // how many wait for the same
}

// await registers a waiting client; the returned function removes it.
func (a *Agent) await(s subject, pid int, since time.Time) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.clients[s]
	if w == nil || w.pid != pid {
		w = &client{pid: pid, since: since}
		a.clients[s] = w
	}
	w.n++
	if end := a.looking[s]; end != nil {
		end()
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if w.n--; w.n == 0 && a.clients[s] == w {
			delete(a.clients, s)
		}
	}
}

// waiting returns the client that waits, the newest if several do.
func (a *Agent) waiting(s subject) (w client, waits bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.clients[s]; w != nil {
		return *w, true
	}
	return client{}, false
}

// endedByClient lets the next client that begins to wait call end. The returned function
// undoes that.
func (a *Agent) endedByClient(s subject, end context.CancelFunc) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.looking[s] = end
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.looking, s)
	}
}

// errGone ends a wait for a container that no longer exists.
var errGone = errors.New("the container is gone")

// recordChanged changes a hint: the container, or what is asked for it, may be another.
func recordChanged(h *hint) { h.record = true }

// workUntil queues the container with a changed hint and waits until done returns true or an
// error. It calls done, with the selected endpoint, after each pass that began with the hint or later.
func (a *Agent) workUntil(ctx context.Context, s subject, change func(*hint), pick selector, done func(Endpoint) (bool, error)) (Endpoint, error) {
	a.mu.Lock()
	a.containerLocked(s)
	change(a.hintLocked(s))
	after := a.passes
	a.mu.Unlock()
	a.queue.addUrgent(s)
	for {
		a.mu.Lock()
		c := a.containers[s]
		if c == nil {
			a.mu.Unlock()
			return Endpoint{}, errGone
		}
		shown, seen := pick(c), c.shared.ended > after
		if c.shared.changed == nil {
			c.shared.changed = make(chan struct{})
		}
		changed := c.shared.changed
		a.mu.Unlock()
		if seen {
			a.judgeReplication(&shown)
			if ok, err := done(shown); ok || err != nil {
				return shown, err
			}
		}
		if !a.waits.Wait(ctx, changed) {
			err := context.Cause(ctx)
			if seen && shown.Reason != "" {
				err = fmt.Errorf("%w: %s", err, shown.Reason)
			}
			return shown, err
		}
	}
}

// once is a condition for workUntil that accepts any outcome.
func once(Endpoint) (bool, error) { return true, nil }

// upOrBound is up for any namespace, and also accepts a container that waits for its task.
func upOrBound(ifname string) func(Endpoint) (bool, error) {
	return func(e Endpoint) (bool, error) {
		if e.State == StateBound || e.Reason == reasonReclaimed {
			return true, nil
		}
		return up(0, ifname)(e)
	}
}

// up returns a condition for workUntil: an endpoint in the namespace ino (0: any), with
// the given interface name ("": any).
func up(ino uint64, ifname string) func(Endpoint) (bool, error) {
	return func(e Endpoint) (bool, error) {
		switch e.State {
		case StateAttached, StateProvisional:
			return (ino == 0 || e.NetNS == ino) && (ifname == "" || e.Ifname == ifname), nil
		case StateShared:
			if ifname == "" {
				return true, nil
			}
			return false, &labels.RejectError{Code: "shared", Reason: e.Reason}
		case StateRejected:
			return false, &labels.RejectError{Code: "rejected", Reason: e.Reason}
		}
		return false, nil
	}
}

// Asked returns what the container's labels ask for, nil for nothing. A *labels.RejectError says
// why the container cannot get it; events.ErrNotFound: there is no such container.
func (a *Agent) Asked(ctx context.Context, key events.Key) (*labels.Wish, error) {
	if v := a.lastFound(subject{Key: key}); v != nil {
		if v.refused != nil {
			return nil, v.refused
		}
		return v.config, nil
	}
	c, err := a.cfg.Containers.LookRecord(ctx, key)
	if err != nil {
		return nil, err
	}
	var trust labels.Trust
	a.mu.Lock()
	if known := a.containers[subject{Key: key}]; known != nil && known.shared.records[0].owner.Created == c.Created.UnixNano() {
		_, trust.Prior = a.cfg.Leases.Lookup(known.shared.records[0].owner)
	}
	a.mu.Unlock()
	requests := a.storedBeside(&Request{Key: key, Created: c.Created.UnixNano()})
	wish, err := requests.parse(&c, trust, a.cfg.Networks.Names())
	list := a.memberships(key.Namespace, wish, requests)
	if refused := fatalRefusal(list); refused != nil {
		return nil, refused
	}
	if len(list) == 0 {
		return nil, err
	}
	return wish, nil
}

// lastFound returns what the container asked for at the last look, nil if that may have
// changed since. The event of its creation comes long before its task's, so that look is
// usually over.
func (a *Agent) lastFound(s subject) *evaluation {
	if a.queue.busy(s) {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c, h := a.containers[s], a.hints[s]
	if c != nil && (h == nil || !h.record) && c.shared.ended > 0 && a.link.connected {
		return c.shared.evaluated
	}
	return nil
}

// Await waits for all endpoints of the container in the namespace of its init process,
// which is parked. wanted is false for a container that asks for no network.
func (a *Agent) Await(ctx context.Context, key events.Key, pid int) (e Endpoint, wanted bool, err error) {
	now := a.now()
	proc, err := a.cfg.Network.OpenPID(pid, now)
	if err != nil {
		return Endpoint{}, true, err
	}
	defer proc.Close()
	s := subject{Key: key}
	defer a.await(s, pid, now)()
	ready := up(proc.ID().Ino, "")
	e, err = a.workUntil(ctx, s, func(h *hint) { h.pid, h.created, h.received = pid, now, now }, leastReady(proc.ID().Ino), func(e Endpoint) (bool, error) {
		if e.State == "" {
			return true, nil
		}
		return ready(e)
	})
	return e, err != nil || e.State != "", err
}

// requeue queues a container for a full look.
func (a *Agent) requeue(s subject) {
	a.mu.Lock()
	a.hintLocked(s).record = true
	a.mu.Unlock()
	a.queue.add(s)
}

// Containers returns the keys of all known containers, attached or not, with the names that
// nerdctl gave them.
func (a *Agent) Containers() map[events.Key]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make(map[events.Key]string, len(a.containers))
	for s, c := range a.containers {
		if !c.shared.created.IsZero() {
			out[s.Key] = c.shared.name
		}
	}
	return out
}

// waits are the ways in which a worker waits for other workers or for the holder. The simulation has
// one goroutine and its own time, so it runs their work in place of waiting.
type waits interface {
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Wait and Sleep return false if ctx ends first.
	Wait(ctx context.Context, changed <-chan struct{}) bool
	Sleep(ctx context.Context, d time.Duration) bool
}

type realWaits struct{}

func (realWaits) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

func (realWaits) Wait(ctx context.Context, changed <-chan struct{}) bool {
	return chans.Wait(ctx, changed)
}

func (realWaits) Sleep(ctx context.Context, d time.Duration) bool { return chans.Sleep(ctx, d) }
