package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// barred returns an error if the agent is currently not allowed to create endpoints.
func (a *Agent) barred() error {
	if a.cfg.Barred == nil {
		return nil
	}
	if err := a.cfg.Barred(); err != nil {
		return fmt.Errorf("no new endpoint: %w", err)
	}
	return nil
}

// attach creates the endpoint in the running task's namespace, or adopts the endpoint if it already exists there.
func (p *pass) attach(ctx context.Context, rec *record) error {
	lease, ok := p.agent.cfg.Leases.Lookup(rec.owner)
	if !ok {
		return fmt.Errorf("attach: %w", ipam.ErrLeaseNotFound)
	}
	if anew := rec.endpoint == nil || rec.nsid != (netsetup.NSID{}) && rec.nsid != p.task.ns.ID(); anew {
		if err := p.agent.barred(); err != nil {
			return err
		}
	}
	spec := netsetup.Spec{
		Owner: rec.owner, Addr: lease.Addr, MAC: rec.config.MAC, MTU: rec.config.MTU,
		Ifname: rec.owner.Interface, DefaultRoute: rec.role.primary && !p.c.secondary,
		Multihomed: rec.role.multihomed, Position: rec.role.position, Secondary: p.c.secondary, OwnTable: p.c.secondary && p.c.choice.Docker != nil,
		DockerResolver: p.c.hasDockerResolver(rec), Nameservers: p.c.nameservers(),
	}
	connection := p.c.connection(rec.shared.network)
	spec.Connected, spec.ConnectedAddr = connection.Connected, connection.Addr
	version := p.agent.networkVersion(rec.shared.network)
	rec.warning = ""
	if p.c.secondary && rec.role.primary && p.c.choice.Docker == nil {
		rec.warning = "no default route through Stellar: the container has another network"
	}
	p.hold.catchParked()
	p.clock.lap("prepare")
	moving := rec.endpoint != nil && rec.nsid != p.task.ns.ID()
	e, timing, err := p.attachSpec(ctx, rec, spec)
	if errors.Is(err, netsetup.ErrNoDockerInterface) && p.task.ns.Parked() {
		return errUnknown // Docker is about to add its interface.
	}
	if err != nil {
		if !errors.Is(err, errInspectAgain) {
			p.agent.cfg.Metrics.attached(rec.source(), "error", nil)
		}
		return err
	}
	if err := failpoint.Err(failpoint.AgentAttached); err != nil {
		return err
	}
	p.clock.attach(timing)
	p.awaitExit(timing.Adopted)
	if rec.onDockerBridge() || spec.Connected {
		rec.endpoint = &e // The hosts file below needs the address that Docker assigned.
	}
	if p.agent.cfg.NameFiles != nil && p.c.shared.more == 0 {
		proc := p.task.ns
		if p.keepsHandle(rec) {
			proc = rec.proc
		}
		p.files.mountFor(ctx, rec, proc, rec.owner, lease.Addr)
		p.clock.lap("names")
	}
	rec.routed = spec.DefaultRoute && rec.warning == ""
	rec.routesFor, rec.routesVersion = rec.role, version
	if p.failed && !rec.routed {
		rec.routesFor.primary = false // Another endpoint of the container may still hold the default route.
	}
	// The hold may have expired while the names were set up, so only now is it known whether the program is in time.
	p.settle(ctx, rec, e, timing.Adopted, p.task.ns.Parked())
	p.agent.cfg.Leases.Attached(rec.owner, true)
	p.agent.signal(InterfaceChanged)
	failpoint.Hit(failpoint.AgentSettled)
	if moving && !timing.Adopted {
		p.agent.endpointGone(rec.owner)
	}
	return nil
}

// updateRoutes updates a running container's routes to match the current networks and grants. It works while containerd
// is down, because it opens the namespace through the container's known process.
func (p *pass) updateRoutes(ctx context.Context) (err error) {
	for _, rec := range p.c.order {
		wanted := rec.config != nil && rec.refused == nil && !rec.down()
		settled := wanted && rec.endpoint != nil && rec.routesFor == rec.role
		if !settled || !rec.alive() {
			continue
		}
		if p.agent.networkGone(rec) || !p.inspector.routesStale(rec) {
			continue
		}
		p.task.pid = rec.proc.PID()
		if openErr := p.task.openAt(p.agent.now()); openErr != nil {
			err = errors.Join(err, openErr)
		} else if rec.alive() && rec.nsid == p.task.ns.ID() { // The process is still alive, so its PID was not reused.
			err = errors.Join(err, p.attach(ctx, rec))
		}
	}
	return err
}

// errInspectAgain is returned when a pass finds that its information about the container is wrong. The container is
// then inspected again.
var errInspectAgain = errors.New("the network namespace changed during the attach")

// attachSpec creates the endpoint that spec describes. If the container already has a default route, the endpoint is
// created without one.
//
// The interface name may turn out to be taken, for example because a CNI plugin has created eth0. If the conflict can
// be resolved, attachSpec returns errInspectAgain so that the next pass can start over, in this example with stellar0.
// It cannot simply try another name itself, because the address is leased for one specific interface name.
func (p *pass) attachSpec(ctx context.Context, rec *record, spec netsetup.Spec) (netsetup.Endpoint, netsetup.Timing, error) {
	e, timing, err := p.task.ns.Attach(ctx, spec)
	switch {
	case err == nil:
		return e, timing, nil
	case errors.Is(err, netsetup.ErrInterfaceExists):
		return e, timing, p.explainConflict(ctx, rec, spec)
	case errors.Is(err, netsetup.ErrDefaultRouteExists) && spec.DefaultRoute:
		rec.warning = reasonOwnDefault
		spec.DefaultRoute = false
		return p.attachSpec(ctx, rec, spec)
	}
	return e, timing, attachError(err, spec.Ifname)
}

// reasonOwnDefault is the warning for an endpoint that could not install its default route.
const reasonOwnDefault = "the container already has a default route"

// attachError translates an error from attaching an endpoint. If the cause is known, it returns a *labels.RejectError,
// which rejects the container. Otherwise it wraps err.
func attachError(err error, ifname string) error {
	switch {
	case errors.Is(err, netsetup.ErrInterfaceExists):
		return labels.Reject("interface", "interface %s already exists in the container", ifname)
	case errors.Is(err, netsetup.ErrFull):
		return labels.Reject("node-full", "node full: %v", err)
	case errors.Is(err, netsetup.ErrMACTaken):
		return labels.Reject("mac-taken", "%v", err)
	case errors.Is(err, netsetup.ErrInvalid):
		return labels.Reject("address", "%v", err)
	case errors.Is(err, netsetup.ErrLocalPort):
		return labels.Reject("publish", "%v", err)
	case errors.Is(err, netsetup.ErrRouteExists):
		return labels.Reject("route", "the container already has a route to the network")
	}
	return fmt.Errorf("attach: %w", err)
}

// maxForeignIfnames limits how many occupied interface names the agent skips in one container before it gives up.
const maxForeignIfnames = 16

// explainConflict finds out why an interface name is already in use, and records the cause for the next pass. The name
// belongs either to another container's endpoint or to a network that Stellar does not provide.
func (p *pass) explainConflict(ctx context.Context, rec *record, spec netsetup.Spec) error {
	all, err := p.task.ns.Endpoints(ctx)
	chosen := rec.config.Ifname != ""
	canRenumber := p.c.shared.more > 0 || spec.Ifname != secondaryIfname
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(all, func(e netsetup.Endpoint) bool { return !p.c.isCurrent(e.Owner) && !p.c.isSibling(e.Owner) }):
		rec.sharesNS = true
	case !chosen && spec.Ifname == defaultIfname && len(all) == 0:
		p.c.ownNetwork = true
	case !chosen && canRenumber && len(p.c.foreignIfnames) < maxForeignIfnames:
		if p.c.foreignIfnames == nil {
			p.c.foreignIfnames = map[string]bool{}
		}
		p.c.foreignIfnames[spec.Ifname] = true
	default:
		return attachError(netsetup.ErrInterfaceExists, spec.Ifname)
	}
	return errInspectAgain
}

// keepsHandle reports whether rec.proc and the newly opened p.task.ns are handles for the same live process and
// namespace. If so, the caller must keep rec.proc open instead of replacing it.
//
// When the agent mounted resolv.conf and hosts, it passed rec.proc.Exited to Config.NameFiles as a callback. If the
// handle were closed, that callback would wrongly report that the process has exited.
func (p *pass) keepsHandle(rec *record) bool {
	return rec.watches(p.task.ns.PID()) && rec.proc.ID() == p.task.ns.ID()
}

// settle does the bookkeeping after a successful attach. It stores endpoint e in rec, and reports the endpoint if it is
// new. It also watches the container's init process, so that the container is reconciled when that process exits.
//
// adopted is true if the endpoint already existed. parked is true if the container's program has not started yet.
func (p *pass) settle(ctx context.Context, rec *record, e netsetup.Endpoint, adopted, parked bool) {
	first := rec.grade == ""                                      // This is the first attach since the agent started or since the last detach.
	again := rec.proc != nil && rec.proc.PID() != p.task.ns.PID() // The container has a new task.
	client, waits := p.agent.waiting(p.c.subject)
	clientWaitsForTask := waits && client.pid == p.task.ns.PID()
	switch {
	case adopted && !first && !again: // The endpoint keeps its readiness grade.
	case p.files.timedOut && !adopted: // The program starts without its names.
		rec.grade = GradeLate
	case clientWaitsForTask && (parked || p.c.isAttachment()):
		rec.grade = GradeSync
	case p.c.shared.more == 0 && p.hold.releaseOpened():
		rec.grade = GradeHeld
	case parked:
		rec.grade = GradeEarly
	case adopted && first:
		rec.grade = GradeAdopted
	case !adopted:
		rec.grade = GradeLate
	}
	rec.endpoint = &e
	rec.nsid = p.task.ns.ID()
	switch {
	case p.c.isAttachment(): // An attachment has no process to watch.
		rec.closeProc()
	case p.keepsHandle(rec):
		rec.closeGuest()
		_ = p.task.ns.Close() // Close cannot lose data, because the handle is read-only.
		p.task.ns = nil
	default:
		rec.closeProc()
		rec.proc, p.task.ns = p.task.ns, nil
		_ = rec.proc.CloseNS() // an open descriptor would keep the namespace alive
		p.agent.onExit(ctx, rec.proc, func() { p.agent.queue.add(p.c.subject) })
	}
	if adopted && !first && !again {
		return // nothing has changed
	}
	if p.hint.lost != "" && !adopted {
		p.agent.Record("lost", p.c.Key.String(), p.hint.lost)
	}
	p.reporter.showAttached(rec, adopted)
	if p.c.shared.more == 0 {
		p.reporter.reportAttached(rec, adopted, p.clock.phases)
	} else {
		p.arrived = append(p.arrived, arrival{rec, adopted, p.clock.phases})
	}
}

// arrival is an endpoint that has come up and is not reported yet.
type arrival struct {
	record  *record
	adopted bool
	phases  []Phase
}

// finishArrivals completes the attach of a container with several networks. If all endpoints are ready, it lets the
// container's program start. It then reports the new endpoints.
//
// Each report includes a Grade, which says whether the network was ready before the program started. Reporting comes
// last because only Hold.Release reveals whether the program was still paused.
func (p *pass) finishArrivals(ctx context.Context) {
	if len(p.arrived) == 0 {
		return
	}
	rec := p.c.representative()
	mayStart := p.hold.allReady() && p.files.mountCurrent(ctx, rec)
	parked := rec.proc != nil && rec.proc.Parked()
	held := mayStart && p.agent.cfg.Hold != nil && p.agent.cfg.Hold.Release(p.c.Key, p.task.pid)
	switch {
	case !mayStart:
	case held && !p.files.timedOut:
		p.reporter.markHeld()
	case !parked || p.files.timedOut:
		p.reporter.markLate(p.arrived)
	}
	for _, a := range p.arrived {
		p.reporter.reportAttached(a.record, a.adopted, a.phases)
	}
}

// watchGuest watches a guest, which is a task that shares another container's endpoint. When the guest exits, its
// container is queued. watchGuest takes ownership of the process handle in p.task.ns.
func (p *pass) watchGuest(ctx context.Context, rec *record) {
	for _, r := range p.c.order {
		if r != rec {
			r.closeGuest()
		}
	}
	switch {
	case rec.shared.shown.State != StateShared:
		rec.closeGuest()
	case p.task.ns == nil: // There is no task to watch.
	case rec.guest == nil || rec.guest.Exited() || rec.guest.PID() != p.task.ns.PID():
		rec.closeGuest()
		rec.guest, p.task.ns = p.task.ns, nil
		_ = rec.guest.CloseNS() // an open descriptor would keep the namespace alive
		p.agent.onExit(ctx, rec.guest, func() { p.agent.queue.add(p.c.subject) })
	}
}
