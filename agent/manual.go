package agent

import (
	"context"
	"errors"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/failpoint"
)

// Attach attaches a container by hand and returns when its endpoint is up, or its address
// bound when no task runs. r.Key names it; r.Created is filled in.
func (a *Agent) Attach(ctx context.Context, r Request) (Endpoint, error) {
	r.Source = SourceManual
	if _, err := r.wish(); err != nil {
		return Endpoint{}, err
	}
	c, err := a.cfg.Containers.LookRecord(ctx, r.Key)
	if err != nil {
		return Endpoint{}, err
	}
	r.Created = c.Created.UnixNano()
	return a.request(ctx, r, recordChanged, upOrBound(r.Ifname))
}

// Detach removes a container's endpoint and releases its address. The container stays
// detached until Attach.
func (a *Agent) Detach(ctx context.Context, key events.Key) error {
	release, err := a.locks.lock(ctx, subject{Key: key})
	if err != nil {
		return err
	}
	defer release()
	c, err := a.cfg.Containers.LookRecord(ctx, key)
	if err != nil {
		return err
	}
	off := Request{Source: SourceManual, Key: key, Created: c.Created.UnixNano()}
	return a.end(ctx, off, func(e Endpoint) (bool, error) { return e.State == "", nil })
}

// request stores r and waits until a pass has led to what done accepts. After a failure the
// former request, if there was one, is in force again.
func (a *Agent) request(ctx context.Context, r Request, change func(*hint), done func(Endpoint) (bool, error)) (Endpoint, error) {
	s := r.subject()
	release, err := a.locks.lock(ctx, s)
	if err != nil {
		return Endpoint{}, err
	}
	defer release()
	was, had := a.requests.get(s)
	had = had && was.Created == r.Created
	if had && !was.Down && was.Source == SourceCNI {
		switch {
		case r.Source != SourceCNI:
			return Endpoint{}, labels.Reject("cni", "its CNI client has attached it already")
		case r.Ifname != was.Ifname:
			return Endpoint{}, labels.Reject("interface", "the container has an endpoint already, %s", was.Ifname)
		}
	}
	written := a.requests.put(r)
	e, err := a.workUntil(ctx, s, change, done)
	if err = errors.Join(err, <-written); err == nil {
		return e, nil
	}
	switch {
	case had:
		err = errors.Join(err, <-a.requests.put(was))
		a.requeue(s)
	case s.isAttachment():
		// One attempt is waited for; more follow. What its interface carries stays leased.
		once := func(Endpoint) (bool, error) { return true, nil }
		if failed := a.end(ctx, r, once); failed != nil && ctx.Err() == nil {
			err = errors.Join(err, failed)
		}
	default:
		err = errors.Join(err, a.requests.drop(s))
		a.requeue(s)
	}
	return e, err
}

// end has a worker take down what r asks for, and waits until done accepts the outcome or
// nothing is left.
func (a *Agent) end(ctx context.Context, r Request, done func(Endpoint) (bool, error)) error {
	r.Down = true
	if err := <-a.requests.put(r); err != nil {
		return err
	}
	failpoint.Hit(failpoint.AttachmentDown)
	_, err := a.workUntil(ctx, r.subject(), recordChanged, done)
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}
