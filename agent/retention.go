package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// Docker deletes a container's record in containerd at each stop, and creates a new record at each start. An ipam.Owner
// includes the record's creation time, so each run of a Docker container normally has a new lease.
//
// A node cannot always grant that new lease. The agent then retains the lease of the stopped container, and the next
// run inherits the lease's owner, including the earlier creation time. Neither step writes to the journal or needs a
// leader. Docker never reuses a container ID, so the ID alone proves that both runs belong to one container.

// Retention tells the agent when a stopped Docker container must keep its lease. Calls are concurrent, and may wait
// briefly for the disk.
type Retention interface {
	// MustRetain reports whether the owner, after a release, might be unable to get a new lease.
	MustRetain(ctx context.Context, o ipam.Owner) bool
	// CanBind reports whether the node can grant a new lease now.
	CanBind(ctx context.Context) bool
}

// retainedInterval is how often the agent checks whether it can release a retained lease.
const retainedInterval = 5 * time.Second

// mustRetain reports whether rec's lease must outlast its container's record in containerd. While the node can grant
// leases, it retains none that another container waits for, and none of a container that Docker has removed.
func (in *inspector) mustRetain(ctx context.Context, rec *record) bool {
	retention := in.agent.cfg.Retention
	// An agent that started after the container had stopped can recognize Docker only by the namespace.
	ofDocker := in.c.shared.docker != nil || dockerstate.PlainNamespace(in.c.Namespace) == dockerstate.Namespace
	if retention == nil || !ofDocker || rec.dropped {
		return false
	}
	if !retention.MustRetain(ctx, rec.owner) {
		return false
	}
	addressNeeded := in.hint.replaced || in.agent.isReclaiming(rec.owner)
	if addressNeeded || in.c.removedFromDocker() {
		return !retention.CanBind(ctx)
	}
	return true
}

// removedFromDocker reports whether the container is known to be removed, and not merely stopped.
func (c *container) removedFromDocker() bool {
	return c.shared.docker != nil && dockerstate.Removed(c.shared.docker.Dir)
}

// retain marks rec's lease as retained, and forgets the container's last run. The agent then treats the next start as
// the start of an unknown container. rec must have no endpoint.
func (p *pass) retain(rec *record) {
	if rec.shared.retained {
		return
	}
	p.c.known = false
	p.agent.mu.Lock()
	rec.shared.retained, rec.config, rec.refused = true, nil, nil
	p.c.shared.created, p.c.shared.taskPID = time.Time{}, 0
	p.agent.mu.Unlock()
	lease, _ := p.agent.cfg.Leases.Lookup(rec.owner) // Only this worker can release the lease.
	p.agent.log.Info("address retained for a stopped container", "container", p.c.Key, "ip", lease.Addr)
}

// retains reports whether o has a retained lease. The caller holds the agent's lock.
func (c *container) retains(o ipam.Owner) bool {
	return slices.ContainsFunc(c.shared.records, func(r *record) bool { return r.owner == o && r.shared.retained })
}

// ownerCreated returns Owner.Created for the leases of the container's present run.
func (c *container) ownerCreated() int64 {
	return cmp.Or(c.shared.inherited, c.shared.created.UnixNano())
}

// inheritLeases decides whether the run that c describes continues with the leases of an earlier run. Call it before
// the container's records are updated from c.
func (in *inspector) inheritLeases(ctx context.Context, c *events.Container) {
	sameRun := in.c.shared.created.Equal(c.Created)
	if sameRun && in.c.shared.inherited != 0 {
		return
	}
	var inherited int64
	if earlier := in.earlierRun(c); in.mustInherit(ctx, earlier) {
		inherited = earlier[0].owner.Created
	}
	in.agent.mu.Lock()
	defer in.agent.mu.Unlock()
	in.c.shared.inherited = inherited
	for _, r := range in.c.shared.records {
		r.shared.retained = false
	}
}

// earlierRun returns the leased records of a Docker container's latest earlier run. It returns nil if the run that c
// describes has a lease of its own.
func (in *inspector) earlierRun(c *events.Container) (latest []*record) {
	if c.Docker == nil {
		return nil
	}
	for _, r := range in.c.shared.records {
		switch _, leased := in.agent.cfg.Leases.Lookup(r.owner); {
		case !leased:
		case r.owner.Created == c.Created.UnixNano():
			return nil
		case len(latest) == 0 || r.owner.Created > latest[0].owner.Created:
			latest = []*record{r}
		case r.owner.Created == latest[0].owner.Created:
			latest = append(latest, r)
		}
	}
	return latest
}

// mustInherit reports whether the present run must take over the records of an earlier run.
func (in *inspector) mustInherit(ctx context.Context, earlier []*record) bool {
	retention := in.agent.cfg.Retention
	if retention == nil || len(earlier) == 0 {
		return false
	}
	// The previous agent may have given these leases to the present run. Its endpoints must then stay as they are.
	hasEndpoint := slices.ContainsFunc(earlier, func(r *record) bool { return r.endpoint != nil })
	if hasEndpoint && !in.c.known {
		return true
	}
	mayRelease := func(r *record) bool { return !retention.MustRetain(ctx, r.owner) }
	return !slices.ContainsFunc(earlier, mayRelease)
}
