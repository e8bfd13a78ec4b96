package agent

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/netsetup"
)

// runStep takes one step for the record's owner.
func (p *pass) runStep(ctx context.Context, rec *record, s step) error {
	p.agent.cfg.Metrics.steps.WithLabelValues(stepNames[s]).Inc()
	switch s {
	case stepBind:
		return p.bind(ctx, rec)
	case stepAttach:
		return p.attach(ctx, rec)
	case stepDetach:
		return p.detach(ctx, rec)
	case stepRelease:
		return p.release(ctx, rec)
	case stepForget:
		return p.forget(rec)
	case stepPublish:
		return p.ports.publish(ctx, rec)
	case stepUnpublish:
		return p.ports.unpublish(ctx, rec)
	}
	panic(fmt.Sprintf("agent: unknown step %d", s))
}

// detach removes the owner's endpoint from the kernel.
func (p *pass) detach(ctx context.Context, rec *record) error {
	if err := failpoint.Err(failpoint.AgentDetach); err != nil {
		return err
	}
	p.files.beforeDetach(ctx, rec) // first: after a crash, only an endpoint that is left leads here again
	begin := p.agent.now()
	err := p.agent.cfg.Network.Detach(ctx, rec.owner)
	p.agent.cfg.Metrics.detaches.WithLabelValues(okOrError(err)).Inc()
	if err != nil {
		return fmt.Errorf("detach: %w", err)
	}
	p.agent.cfg.Metrics.detachTime.Observe(p.agent.now().Sub(begin).Seconds())
	failpoint.Hit(failpoint.AgentDetached)
	p.agent.cfg.Leases.Attached(rec.owner, false)
	p.agent.signal(InterfaceChanged)
	p.agent.endpointGone(rec.owner)
	rec.endpoint, rec.grade, rec.warning = nil, "", ""
	rec.closeProc()
	rec.nsid = netsetup.NSID{}
	message := "interface removed"
	switch former := !p.c.isCurrent(rec.owner); {
	case former && !rec.dropped:
		message = "interface of a former container removed"
		p.agent.queue.add(p.c.subject) // it may have been in the container's own namespace
	case former || p.c.shared.more > 0:
		message = "interface " + rec.owner.Interface + " removed"
		p.agent.queue.add(p.c.subject) // another one may have to take over its role
	}
	p.agent.log.Info("endpoint detached", "container", p.c.Key, "interface", rec.owner.Interface, "duration", p.clock.total())
	p.agent.Record("detach", p.c.Key.String(), message)
	return nil
}

func (p *pass) release(ctx context.Context, rec *record) error {
	lease, ok := p.agent.cfg.Leases.Lookup(rec.owner)
	if !ok {
		return nil
	}
	if err := failpoint.Err(failpoint.AgentRelease); err != nil {
		return err
	}
	defer p.agent.signal(StateChanged) // Even a failed call may have released the lease.
	if err := p.agent.cfg.Leases.Release(ctx, rec.owner); err != nil {
		return fmt.Errorf("release %s: %w", lease.Addr, err)
	}
	failpoint.Hit(failpoint.AgentReleased)
	p.agent.log.Info("address released", "container", p.c.Key, "ip", lease.Addr)
	p.agent.Record("release", p.c.Key.String(), lease.Addr.String()+" released")
	p.agent.AddressFreed()
	return nil
}

// forget drops the record, and with the last one the container and its request. Otherwise the
// first of the former owners takes the place of the last current one.
func (p *pass) forget(rec *record) error {
	if len(p.c.shared.records) == 1 {
		if r, ok := p.agent.requests.get(p.c.subject); ok && p.c.isAttachment() && !r.Down {
			return errInspectAgain // its client has asked anew meanwhile
		}
		// Before anybody hears that the container is gone, and asks for it anew.
		failpoint.Hit(failpoint.AgentForget)
		if err := p.agent.requests.drop(p.c.subject); err != nil {
			return err
		}
	}
	rec.closeProc()
	if rec.shared.shown.State != "" {
		defer p.agent.signal(StateChanged)
	}
	p.agent.mu.Lock()
	defer p.agent.mu.Unlock()
	present := slices.Contains(p.c.current(), rec)
	p.c.shared.records = slices.DeleteFunc(slices.Clone(p.c.shared.records), func(r *record) bool { return r == rec })
	if !present {
		return nil
	}
	rec.config, rec.refused = nil, nil
	if p.c.shared.more > 0 {
		p.c.shared.more--
		return nil
	}
	p.c.endPass(p.c.shared.ended)
	if len(p.c.shared.records) == 0 {
		delete(p.agent.containers, p.c.subject)
		return nil
	}
	*p.c = container{subject: p.c.subject, shared: containerShared{records: p.c.shared.records}, order: p.c.order, absent: p.c.absent, deleted: p.c.deleted}
	return nil
}
