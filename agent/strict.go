package agent

import (
	"context"
	"time"
)

// strictTimeout is how long the task of a strict container may run without its network
// before the agent ends it.
const strictTimeout = 2 * time.Second

// strict reports whether the container must not run without its network.
func (r *record) strict() bool {
	return r.config != nil && r.config.Strict || r.refused != nil && r.refused.Strict
}

// enforceStrict ends the task of a strict container that lacks one of its networks: at once where it cannot
// get one, after strictTimeout where it has none yet. It does not guarantee that the
// first instruction had the network: an attach by events cannot.
func (p *pass) enforceStrict(ctx context.Context) {
	rec := p.c.findLacking()
	if p.c.shared.taskPID == 0 || rec == nil {
		p.c.noNetSince = time.Time{}
		return
	}
	if p.c.noNetSince.IsZero() {
		p.c.noNetSince = p.agent.now()
	}
	if wait := strictTimeout - p.agent.now().Sub(p.c.noNetSince); wait > 0 && rec.shared.shown.State != StateRejected {
		p.agent.queue.addAfter(p.c.subject, wait)
		return
	}
	if !p.inspector.fresh {
		p.agent.queue.addAfter(p.c.subject, strictTimeout) // the container may not be strict any more
		return
	}
	reason := rec.shared.shown.Reason
	if err := p.agent.cfg.Containers.Kill(ctx, p.c.Key, p.c.shared.taskPID); err != nil {
		p.agent.log.Warn("cannot kill strict container", "container", p.c.Key, "err", err)
		p.agent.queue.addAfter(p.c.subject, strictTimeout)
		return
	}
	p.c.noNetSince = time.Time{}
	p.agent.log.Warn("strict container killed", "container", p.c.Key, "reason", reason)
	p.agent.Record("kill", p.c.Key.String(), "strict container has no network: "+reason)
}

// findLacking returns a strict record without its network, a rejected one if possible; nil if
// there is none.
func (c *container) findLacking() (found *record) {
	for _, r := range c.order {
		if r.strict() && !r.connected() && (found == nil || found.shared.shown.State != StateRejected) {
			found = r
		}
	}
	return found
}
