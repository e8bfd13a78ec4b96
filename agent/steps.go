package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// do takes one step for the record's owner.
func (j *job) do(ctx context.Context, s step) error {
	j.cfg.Metrics.steps.WithLabelValues(stepNames[s]).Inc()
	switch s {
	case stepBind:
		return j.bind(ctx)
	case stepAttach:
		return j.attach(ctx)
	case stepDetach:
		return j.detach(ctx)
	case stepRelease:
		return j.release(ctx)
	case stepForget:
		return j.forget()
	case stepPublish:
		return j.publish(ctx)
	case stepUnpublish:
		return j.unpublish(ctx)
	}
	panic(fmt.Sprintf("agent: unknown step %d", s))
}

func (j *job) bind(ctx context.Context) error {
	if err := failpoint.Err(failpoint.AgentBind); err != nil {
		return err
	}
	begin := j.now()
	lease, err := j.cfg.Leases.Bind(ctx, holder.BindRequest{Owner: j.owner, Network: j.wish.Network, Want: j.wish.IP, Hostname: j.wish.Hostname})
	result := okOrError(err)
	if err == nil && lease.Provisional {
		result = "provisional"
	}
	j.cfg.Metrics.bindTime.WithLabelValues(result).Observe(j.now().Sub(begin).Seconds())
	j.clock.lap("lease")
	failpoint.Hit(failpoint.AgentBound)
	return bindError(err, j.wish.IP)
}

// bindError says what a failed bind means for its container.
func bindError(err error, want netip.Addr) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, holder.ErrUnresolved):
		// A former owner has released it, so it will be free in a moment.
	case errors.Is(err, holder.ErrOwnerElsewhere):
		return labels.Reject("address", "%v; if this machine is a clone of that node, recreate the container", err)
	case errors.Is(err, ipam.ErrOutOfSubnet):
		return labels.Reject("address", "address %s is not in this node's subnet", want)
	case errors.Is(err, ipam.ErrAddressTaken):
		return labels.Reject("address-taken", "address %s is taken", want)
	case errors.Is(err, ipam.ErrAddressReserved):
		return labels.Reject("address-reserved", "address %s is reserved", want)
	case errors.Is(err, ipam.ErrNoAvailableSubnets):
		return labels.Reject("subnet-full", "%v", err)
	case errors.Is(err, ipam.ErrNoAvailableIP):
		return labels.Reject("subnet-full", "subnet full: no address is free")
	}
	return fmt.Errorf("bind address: %w", err)
}

// barred returns why the agent may make no new endpoint now, nil when it may.
func (a *Agent) barred() error {
	if a.cfg.Barred == nil {
		return nil
	}
	if err := a.cfg.Barred(); err != nil {
		return fmt.Errorf("no new endpoint: %w", err)
	}
	return nil
}

// attach makes the endpoint in the present task's namespace, or finds it there.
func (j *job) attach(ctx context.Context) error {
	lease, ok := j.cfg.Leases.Lookup(j.owner)
	if !ok {
		return fmt.Errorf("attach: %w", ipam.ErrLeaseNotFound)
	}
	if anew := j.endpoint == nil || j.nsid != (netsetup.NSID{}) && j.nsid != j.ns.ID(); anew {
		if err := j.barred(); err != nil {
			return err
		}
	}
	spec := netsetup.Spec{
		Owner: j.owner, Addr: lease.Addr, MAC: j.wish.MAC, MTU: j.wish.MTU,
		Ifname: j.owner.Interface, DefaultRoute: j.role.primary && !j.secondary,
		Multihomed: j.role.multihomed, Position: j.role.position, OwnTable: j.secondary && j.choice.Docker != nil,
	}
	version := j.networkVersion(j.network)
	j.warning = ""
	if j.secondary && j.role.primary {
		j.warning = "no default route through Stellar: the container has another network"
	}
	j.holdParked()
	j.clock.lap("prepare")
	moving := j.endpoint != nil && j.nsid != j.ns.ID()
	e, timing, err := j.attachSpec(ctx, spec)
	if err != nil {
		if !errors.Is(err, errLookAgain) {
			j.cfg.Metrics.attached(j.source(), "error", nil)
		}
		return err
	}
	if err := failpoint.Err(failpoint.AgentAttached); err != nil {
		return err
	}
	parked := j.ns.Parked()
	j.clock.attach(timing)
	if j.cfg.NameFiles != nil && j.more == 0 {
		j.mountNames(ctx, j.ns, j.owner, lease.Addr)
		j.clock.lap("names")
	}
	j.routed = spec.DefaultRoute && j.warning == ""
	j.routesFor, j.routesVersion = j.role, version
	if j.failed && !j.routed {
		j.routesFor.primary = false // another of its endpoints may have failed to give up the default route
	}
	j.settle(ctx, e, timing.Adopted, parked)
	j.cfg.Leases.Attached(j.owner, true)
	failpoint.Hit(failpoint.AgentSettled)
	if moving && !timing.Adopted {
		j.endpointGone(j.owner)
	}
	return nil
}

// errLookAgain ends a pass whose facts have turned out to be wrong. A new look follows.
var errLookAgain = errors.New("the network namespace changed during the attach")

// attachSpec attaches by spec. Where the namespace turns out to have another network, it
// returns errLookAgain: the next look gives the container the secondary interface, and with
// it another owner.
func (j *job) attachSpec(ctx context.Context, spec netsetup.Spec) (netsetup.Endpoint, netsetup.Timing, error) {
	e, timing, err := j.ns.Attach(ctx, spec)
	switch {
	case err == nil:
		return e, timing, nil
	case errors.Is(err, netsetup.ErrInterfaceExists):
		return e, timing, j.explainConflict(ctx, spec)
	case errors.Is(err, netsetup.ErrDefaultRouteExists) && spec.DefaultRoute:
		j.warning = reasonOwnDefault
		spec.DefaultRoute = false
		return j.attachSpec(ctx, spec)
	}
	return e, timing, attachError(err, spec.Ifname)
}

// reasonOwnDefault is the warning of an endpoint without the default route.
const reasonOwnDefault = "the container already has a default route"

// attachError says what a failed attach means for its container.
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

// maxForeignIfnames bounds how many taken interface names of a container are passed over.
const maxForeignIfnames = 16

// explainConflict finds out why the interface's name is taken: the namespace has another
// container's endpoint, or another network.
func (j *job) explainConflict(ctx context.Context, spec netsetup.Spec) error {
	all, err := endpointsIn(ctx, j.ns)
	chosen := j.wish.Ifname != ""
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(all, func(e netsetup.Endpoint) bool { return !j.isCurrent(e.Owner) && !j.isSibling(e.Owner) }):
		j.shared = true
	case !chosen && spec.Ifname == defaultIfname && len(all) == 0:
		j.ownNetwork = true
	case !chosen && (j.more > 0 || spec.Ifname != secondaryIfname) && len(j.foreignIfnames) < maxForeignIfnames:
		if j.foreignIfnames == nil {
			j.foreignIfnames = map[string]bool{}
		}
		j.foreignIfnames[spec.Ifname] = true
	default:
		return attachError(netsetup.ErrInterfaceExists, spec.Ifname)
	}
	return errLookAgain
}

// settle records that the endpoint is up, and watches its process.
func (j *job) settle(ctx context.Context, e netsetup.Endpoint, adopted, parked bool) {
	first := j.grade == ""                               // since the agent started, or the last detach
	again := j.proc != nil && j.proc.PID() != j.ns.PID() // for a new task
	client, waits := j.waiting(j.subject)
	switch {
	case adopted && !first && !again: // its grade is known
	case waits && client.pid == j.ns.PID() && (parked || j.isAttachment()):
		j.grade = GradeSync
	case j.more == 0 && j.releaseHold():
		j.grade = GradeHeld
	case parked:
		j.grade = GradeEarly
	case adopted && first:
		j.grade = GradeAdopted
	case !adopted:
		j.grade = GradeLate
	}
	j.endpoint = &e
	j.nsid = j.ns.ID()
	j.closeProc()
	if !j.isAttachment() { // whose namespace was opened without a process
		j.proc, j.ns = j.ns, nil
		j.proc.CloseNS() // an open descriptor would keep the namespace alive
		j.onExit(ctx, j.proc, func() { j.queue.add(j.subject) })
	}
	if adopted && !first && !again {
		return // nothing has changed
	}
	if j.hint.lost != "" && !adopted {
		j.Record("lost", j.Key.String(), j.hint.lost)
	}
	j.showAttached(adopted)
	if j.more == 0 {
		j.reportAttached(adopted, j.clock.phases)
	} else {
		j.arrived = append(j.arrived, arrival{j.record, adopted, j.clock.phases})
	}
}

// source says where the wish for a network was found; "": there is none.
func (j *job) source() string {
	if j.wish == nil {
		return ""
	}
	return j.wish.Source
}

// detach removes the owner's endpoint from the kernel.
func (j *job) detach(ctx context.Context) error {
	if err := failpoint.Err(failpoint.AgentDetach); err != nil {
		return err
	}
	j.withdrawFiles(ctx) // first: after a crash, only an endpoint that is left leads here again
	begin := j.now()
	err := j.cfg.Network.Detach(ctx, j.owner)
	j.cfg.Metrics.detaches.WithLabelValues(okOrError(err)).Inc()
	if err != nil {
		return fmt.Errorf("detach: %w", err)
	}
	j.cfg.Metrics.detachTime.Observe(j.now().Sub(begin).Seconds())
	failpoint.Hit(failpoint.AgentDetached)
	j.cfg.Leases.Attached(j.owner, false)
	j.endpointGone(j.owner)
	j.endpoint, j.grade, j.warning = nil, "", ""
	j.closeProc()
	j.nsid = netsetup.NSID{}
	message := "interface removed"
	switch former := !j.isCurrent(j.owner); {
	case former && !j.dropped:
		message = "interface of a former container removed"
		j.queue.add(j.subject) // it may have been in the container's own namespace
	case former || j.more > 0:
		message = "interface " + j.owner.Interface + " removed"
		j.queue.add(j.subject) // another one may have to take over its role
	}
	j.log.Info("endpoint detached", "container", j.Key, "interface", j.owner.Interface, "duration", j.clock.total())
	j.Record("detach", j.Key.String(), message)
	return nil
}

func (j *job) release(ctx context.Context) error {
	lease, ok := j.cfg.Leases.Lookup(j.owner)
	if !ok {
		return nil
	}
	if err := failpoint.Err(failpoint.AgentRelease); err != nil {
		return err
	}
	if err := j.cfg.Leases.Release(ctx, j.owner); err != nil {
		return fmt.Errorf("release %s: %w", lease.Addr, err)
	}
	failpoint.Hit(failpoint.AgentReleased)
	j.log.Info("address released", "container", j.Key, "ip", lease.Addr)
	j.Record("release", j.Key.String(), lease.Addr.String()+" released")
	j.AddressFreed()
	return nil
}
