package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/failpoint"
)

// Attach attaches a container by hand and returns when its endpoint is up, or its address
// bound when no task runs. r.Key names it; r.Created is filled in. With r.Realm, the container
// gets that network besides those that it has; without, those of its labels or the default one.
func (a *Agent) Attach(ctx context.Context, r Request) (Endpoint, error) {
	r.Source, r.pending = SourceManual, r.Realm != ""
	if _, err := r.wish(); err != nil {
		return Endpoint{}, err
	}
	if r.Realm != "" {
		if refused := a.admit(r.Realm, r.Key.Namespace); refused != nil {
			return Endpoint{}, refused
		}
	}
	c, err := a.cfg.Containers.LookRecord(ctx, r.Key)
	if err != nil {
		return Endpoint{}, err
	}
	r.setContainer(&c)
	return a.request(ctx, r, recordChanged, a.attachedAsAsked(r))
}

// attachedAsAsked returns the condition that ends a manual request. An endpoint that was up before stays up if the
// request cannot be met, so its state alone proves nothing.
func (a *Agent) attachedAsAsked(r Request) func(Endpoint) (bool, error) {
	return func(e Endpoint) (bool, error) {
		refused := a.unmet(r, e)
		if refused != nil {
			return false, refused
		}
		return upOrBound(r.Ifname)(e)
	}
}

// unmet returns why the endpoint e, which is up, lacks what r asks for. The ports may belong to another endpoint.
func (a *Agent) unmet(r Request, e Endpoint) *labels.RejectError {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.containers[r.subject()]
	if c == nil || !e.isUp() {
		return nil
	}
	for _, rec := range c.current() {
		if rec.shared.refused != nil && rec.owner == e.Owner {
			return rec.shared.refused
		}
		if rec.shared.refusedPorts != nil && r.Publish != "" {
			return rec.shared.refusedPorts
		}
	}
	return nil
}

// Detach removes a container's endpoints and releases their addresses. The container stays
// detached until Attach.
func (a *Agent) Detach(ctx context.Context, key events.Key) error {
	return a.DetachNetwork(ctx, key, "")
}

// DetachNetwork is Detach for one network; "": for all. The container's other endpoints stay.
func (a *Agent) DetachNetwork(ctx context.Context, key events.Key, network string) error {
	s := subject{Key: key}
	release, err := a.locks.Lock(ctx, s)
	if err != nil {
		return err
	}
	defer release()
	c, err := a.cfg.Containers.LookRecord(ctx, key)
	if err != nil {
		return err
	}
	if refused := a.refusalOf(s); refused != nil && network != "" {
		return labels.Reject(refused.Code, "%s; correct that first, or detach all of its networks", refused.Reason)
	}
	off := Request{Source: SourceManual, Key: key, Realm: network, Down: true}
	off.setContainer(&c)
	replaced := a.enlist(&off)
	if err := <-a.requests.put(off); err != nil { // first: no pass may find the labels alone
		return err
	}
	if err := a.dropReplaced(off, replaced); err != nil {
		return err
	}
	return a.end(ctx, off, endpointLeftIn(network), func(e Endpoint) (bool, error) { return e.State == "", nil })
}

// request stores r and waits until a pass has led to what done accepts. After a failure the
// requests that it has replaced are in force again.
func (a *Agent) request(ctx context.Context, r Request, change func(*hint), done func(Endpoint) (bool, error)) (Endpoint, error) {
	s := r.subject()
	release, err := a.locks.Lock(ctx, s)
	if err != nil {
		return Endpoint{}, err
	}
	defer release()
	if refused := a.conflict(&r); refused != nil {
		return Endpoint{}, refused
	}
	replaced := a.enlist(&r)
	r.keepOptions(replaced)
	written := a.requests.put(r)
	var e Endpoint
	if err = a.dropReplaced(r, replaced); err == nil {
		a.updateSiblings(ctx, r)
		e, err = a.workUntil(ctx, s, change, endpointFor(r), done)
	}
	if err == nil && r.pending {
		r.pending = false
		written = a.requests.put(r)
		a.requeue(s) // the network is strict from now on
	}
	if err = errors.Join(err, <-written); err == nil {
		return e, nil
	}
	switch {
	case len(replaced) > 0:
		for _, was := range replaced {
			err = errors.Join(err, <-a.requests.put(was))
		}
		a.requeue(s)
	case s.isAttachment():
		// One attempt is waited for; more follow. What its interface carries stays leased.
		if failed := a.end(ctx, r, firstEndpoint, once); failed != nil && ctx.Err() == nil {
			err = errors.Join(err, failed)
		}
	default:
		err = errors.Join(err, a.requests.dropOne(r))
		a.requeue(s)
	}
	return e, err
}

// keepOptions completes a manual request with the options that it omits, from the manual request that it replaces.
func (r *Request) keepOptions(replaced []Request) {
	i := slices.IndexFunc(replaced, func(was Request) bool { return was.Source == SourceManual && !was.Down })
	if r.Source != SourceManual || i < 0 {
		return
	}
	was := replaced[i]
	r.Ifname, r.Address, r.MAC = cmp.Or(r.Ifname, was.Ifname), cmp.Or(r.Address, was.Address), cmp.Or(r.MAC, was.MAC)
	r.Hostname, r.MTU, r.Publish = cmp.Or(r.Hostname, was.Hostname), cmp.Or(r.MTU, was.MTU), cmp.Or(r.Publish, was.Publish)
}

// storedBeside returns the stored requests of r's container or attachment.
func (a *Agent) storedBeside(r *Request) requestList {
	return slices.DeleteFunc(a.requests.of(r.subject()), func(o Request) bool { return !o.isFor(r.Created) }).sorted()
}

// enlist gives r its Seq, and returns the stored requests that it replaces. It takes the place of
// the first of them.
func (a *Agent) enlist(r *Request) (replaced []Request) {
	stored := a.storedBeside(r)
	r.Seq = 0
	for _, o := range stored {
		r.Seq = max(r.Seq, o.Seq+1)
	}
	for _, o := range stored {
		if r.replaces(&o, a.networkGiven(o)) {
			replaced = append(replaced, o)
		}
	}
	if len(replaced) > 0 {
		r.Seq = replaced[0].Seq
	}
	// nerdctl passes --ip and --mac-address to each network. They are for the first.
	if base := stored.base(); r.Source == SourceCNI && base != nil && base.Source == SourceCNI && base.Seq != r.Seq {
		if r.Address == base.Address {
			r.Address = netip.Addr{}
		}
		if r.MAC == base.MAC {
			r.MAC = ""
		}
	}
	return replaced
}

// replaces reports whether r voids an earlier request of its subject, which is for network.
func (r *Request) replaces(was *Request, network string) bool {
	switch {
	case r.subject().isAttachment(), r.off() && r.Realm == "":
		return true
	case r.Source == SourceCNI && was.Source == SourceCNI:
		return was.Ifname == r.Ifname || was.Down && was.Realm == r.Realm
	case r.Source == SourceCNI:
		return was.Realm == "" || was.Realm == r.Realm
	case r.Realm == "":
		return was.Down || was.Source == SourceManual && was.Realm == ""
	case was.Source == SourceCNI:
		return was.Down && network == r.Realm
	}
	return was.Realm == r.Realm
}

// dropReplaced deletes the replaced requests, except the one whose place r takes.
func (a *Agent) dropReplaced(r Request, replaced []Request) error {
	for _, was := range replaced {
		if was.Seq == r.Seq {
			continue
		}
		if err := a.requests.dropOne(was); err != nil {
			return err
		}
	}
	return nil
}

// networkGiven returns the network that a stored request has led to, or names.
func (a *Agent) networkGiven(r Request) string {
	if r.Realm == "" {
		if e := a.shownOf(r.subject(), endpointFor(r)); e.Network != "" {
			return e.Network
		}
	}
	return r.network()
}

// conflict returns why a container's endpoints rule out a new request, nil if they do not.
func (a *Agent) conflict(r *Request) *labels.RejectError {
	if r.subject().isAttachment() {
		return nil
	}
	for _, was := range a.storedBeside(r) {
		if was.Source != SourceCNI || was.Down {
			continue
		}
		switch same := was.Realm == r.Realm || a.networkGiven(was) == r.network(); {
		case r.Source != SourceCNI && (same || r.Realm == ""):
			return labels.Reject("cni", "the container is already attached through CNI")
		case r.Source == SourceCNI && same && r.Ifname != was.Ifname:
			return labels.Reject("interface", "the container is already attached to that network as %s", was.Ifname)
		}
	}
	if e := a.shownOf(r.subject(), endpointNamed(r.Ifname)); r.Source == SourceManual && r.Realm != "" && e.State != "" && e.Network != r.Realm {
		return labels.Reject("interface", "interface %s is in network %s", r.Ifname, e.Network)
	}
	return nil
}

// end has a worker take down what r asks for, and waits until done accepts the outcome or
// nothing is left.
func (a *Agent) end(ctx context.Context, r Request, pick selector, done func(Endpoint) (bool, error)) error {
	r.Down = true
	if err := <-a.requests.put(r); err != nil {
		return err
	}
	failpoint.Hit(failpoint.AttachmentDown)
	_, err := a.workUntil(ctx, r.subject(), recordChanged, pick, done)
	a.updateSiblings(ctx, r)
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}
