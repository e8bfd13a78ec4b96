package agent

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
)

// reporter shows the outcome of a pass to users: in Agent.Endpoints, the log, events and metrics.
type reporter struct {
	agent *Agent
	c     *container
	clock *stopwatch
}

// describe returns the endpoint as it is now, without State and Reason.
func (rep *reporter) describe(rec *record) Endpoint {
	e := Endpoint{
		Key: rep.c.Key, Owner: rec.owner, Created: rep.c.shared.created, PID: rep.c.shared.taskPID, Grade: rec.grade, Phases: rec.phases, Reason: rec.warning,
		Name: rep.c.shared.name, Ports: rec.published.ports, ResolvConf: rep.c.shared.resolvConf, Position: rec.role.position, Multihomed: rec.role.multihomed,
		Strict: rec.strict(), Down: rec.down(), HealthCheck: rep.c.choice.Docker != nil && rep.c.choice.Docker.HealthCheck,
		DockerResolver: rep.c.hasDockerResolver(rec), ConnectedNetwork: rep.c.connection(rec.shared.network).DockerNetwork,
	}
	if rec.published.refused != nil {
		e.Reason = cmp.Or(e.Reason, rec.published.refused.Reason)
	}
	if d := rep.c.choice.Docker; d != nil && rec.role.primary {
		e.DockerPorts = d.Ports
	}
	if rep.c.isAttachment() || rep.c.shared.more > 0 && !rec.onDockerBridge() {
		e.Ifname = rec.owner.Interface
	}
	if rec.config != nil {
		e.Network, e.Source, e.Hostname = rec.config.Network, rec.config.Source, rec.config.Hostname
		e.MTU, e.Service = rec.config.MTU, rec.config.Service
		e.Ready, e.ReadyPath = rec.config.Ready, rec.config.ReadyPath
		e.ServiceByLabel = e.Service != "" && (rec.config.Project == "" || rep.c.shared.labels[labels.Service] == e.Service)
		if docker := rep.c.shared.docker; e.ServiceByLabel && docker != nil && docker.Service != e.Service {
			e.ComposeService = docker.Service
		}
		e.Reason = cmp.Or(e.Reason, rec.config.Warning)
	}
	if lease, ok := rep.agent.cfg.Leases.Lookup(rec.owner); ok {
		e.Address, e.Network = lease.Addr, lease.Network
	}
	isMember := rec.refused == nil || rec.endpoint != nil
	if rec.config != nil && isMember {
		e.Names, e.Links, e.NamesKnown = rep.leaseNames(rec), rec.config.Links, true
		e.Resolvers = rec.config.Resolvers
	} else if rec.shared.shown.Owner == rec.owner { // an endpoint that outlives a bad label keeps its names
		e.Names, e.Links, e.NamesKnown = rec.shared.shown.Names, rec.shared.shown.Links, rec.shared.shown.NamesKnown
		e.Resolvers = rec.shared.shown.Resolvers
	}
	if rec.endpoint != nil {
		e.NetNS, e.DefaultRoute, e.DockerAddress = rec.nsid.Ino, rec.routed, rec.endpoint.DockerAddr
		e.ConnectedAddress, e.NoDNSRoute = rec.endpoint.ConnectedAddr, rec.endpoint.NoDNSRoute
		e.Secondary, e.HostAddress = rec.endpoint.Secondary, rec.endpoint.HostAddr
		e.MAC, e.Ifname, e.HostIfname = rec.endpoint.MAC.String(), rec.endpoint.Ifname, rec.endpoint.HostIfname
		rep.agent.describeIPv6(&e, rec.owner)
		rep.describeIPv6Ports(rec, &e)
	}
	return e
}

// showOutcome publishes what a pass without errors has led to.
func (rep *reporter) showOutcome(rec *record, f facts, p plan) {
	if p.hide && f.containerd == answerPresent && rep.c.misspelt != nil {
		rep.showRejected(rec, rep.c.misspelt)
		return
	}
	if p.hide {
		rep.show(rec, Endpoint{}, false)
		return
	}
	e := rec.shared.shown
	if p.state != "" {
		e = rep.describe(rec)
		e.State = p.state
	}
	if p.reason != "" {
		e.Reason = p.reason
	}
	switch p.state {
	case StateAttached:
		lease, ok := rep.agent.cfg.Leases.Lookup(rec.owner)
		if ok && lease.Provisional {
			e.State, e.Reason = StateProvisional, reasonProvisional
		}
		switch {
		case rec.refused != nil:
			e.Reason, e.RejectCode = rec.refused.Reason+" (the endpoint stays until the task ends)", rec.refused.Code
		case rep.agent.moved(rec):
			e.Reason = "the new address applies when the task restarts"
		case rep.c.renamed(rec):
			e.Reason = "the new interface name applies when the task restarts"
		}
	case StateRejected:
		rep.showRejected(rec, rec.refused)
		return
	case StateShared:
		e.Address, e.Ifname, e.HostIfname = rec.host.Addr, rec.host.Ifname, rec.host.HostIfname
		rep.agent.describeIPv6(&e, rec.host.Owner)
		e.Reason = "shares the network namespace and endpoint of " + rec.host.Owner.Namespace + "/" + rec.host.Owner.ID
	}
	// A listing shows neither an exit that containerd has missed nor a new task with the same pid.
	unwatched := rep.c.shared.taskPID != 0 && !rec.watches(rep.c.shared.taskPID) && e.State != StateShared // see watchGuest
	unsettled := e.State == StateProvisional || f.task == taskUnknown || rec.published.refused != nil || unwatched
	was := rep.show(rec, e, unsettled)
	rep.retryWhenFreed(rec, rec.published.refused)
	if was.NamesKnown && was.Owner == e.Owner && was.Address == e.Address && (was.Names != e.Names || was.Service != e.Service || !slices.Equal(was.Links, e.Links)) {
		rep.agent.Record("rename", rep.c.Key.String(), "DNS names changed")
	}
	if was.State == e.State || e.State == "" || e.State == StateAttached {
		return // an attach has its own line
	}
	if e.State == StateBound && was.Address == e.Address && (was.State == StateAttached || was.State == StateProvisional) {
		return // and so has a detach
	}
	rep.agent.log.Info("endpoint "+string(e.State), "container", rep.c.Key, "ip", e.Address, "reason", e.Reason)
	rep.agent.Record(string(e.State), rep.c.Key.String(), text(e.Address.IsValid(), e.Address.String(), e.Reason))
}

// showAttached publishes an endpoint that is up.
func (rep *reporter) showAttached(rec *record, adopted bool) {
	if !adopted {
		rec.phases = rep.clock.phases
	}
	e := rep.describe(rec)
	e.State = StateAttached
	if lease, ok := rep.agent.cfg.Leases.Lookup(rec.owner); ok && lease.Provisional {
		e.State = StateProvisional
	}
	rep.store(rec, e, false) // The attach signals the change once the lease is marked as attached.
}

// reportAttached logs and counts an endpoint that has come up.
func (rep *reporter) reportAttached(rec *record, adopted bool, phases []Phase) {
	e, result := rec.shared.shown, "attached"
	if adopted {
		result = "adopted"
	}
	total := rep.clock.total()
	attrs := []any{"container", rep.c.Key, "ip", e.Address, "host_if", e.HostIfname, "grade", e.Grade, "total", total}
	for _, p := range phases {
		attrs = append(attrs, p.Name, p.Duration)
	}
	rep.agent.log.Info("endpoint "+result, attrs...)
	rep.agent.cfg.Metrics.grades.WithLabelValues(string(e.Grade)).Inc()
	rep.agent.cfg.Metrics.attached(e.Source, result, append(phases, Phase{"total", total}))
	rep.agent.Record(result, rep.c.Key.String(), text(true, e.Address.String()+" on "+e.HostIfname, e.Reason))
}

// showRejected publishes a refusal: one log line and one event for each reason.
func (rep *reporter) showRejected(rec *record, why *labels.RejectError) {
	e := rep.describe(rec)
	e.State, e.Reason, e.RejectCode = StateRejected, why.Reason, why.Code
	concernsNetworkItself := slices.Contains([]string{"network", "network-denied", "internal"}, why.Code)
	if rep.c.shared.more > 0 && !concernsNetworkItself && rec.config != nil {
		e.Reason = "network " + rec.shared.network + ": " + why.Reason
	}
	was := rep.show(rec, e, true)
	rep.retryWhenFreed(rec, why)
	if was.State == StateRejected && was.Reason == e.Reason {
		return
	}
	rep.agent.cfg.Metrics.rejections.WithLabelValues(why.Code).Inc()
	rep.agent.log.Warn("container rejected", "container", rep.c.Key, "reason", e.Reason)
	rep.agent.Record("reject", rep.c.Key.String(), e.Reason)
}

// retryWhenFreed has the container queued when an address or a port becomes free, if that may
// remove the cause of the refusal why, which may be nil.
func (rep *reporter) retryWhenFreed(rec *record, why *labels.RejectError) {
	if why == nil {
		return
	}
	switch why.Code {
	case "address-taken", "address-reserved", "mac-taken", "subnet-full", "node-full", "port-taken":
		rep.agent.mu.Lock()
		rec.shared.waitsForAddress = true
		rep.agent.mu.Unlock()
	}
}

// showFailure publishes a failed attempt, which the queue repeats.
func (rep *reporter) showFailure(rec *record, err error) {
	e := rep.describe(rec)
	e.State, e.Reason = StateRetrying, err.Error()
	var unseen *inspectError
	switch {
	case errors.As(err, &unseen):
		e = rec.shared.shown
		e.Reason = err.Error()
		if e.isUp() {
			rep.agent.describeIPv6(&e, rec.owner)
		}
	case rec.endpoint != nil && rec.alive():
		e.State = StateAttached
	}
	if e.State == "" {
		e = Endpoint{}
	}
	was := rep.show(rec, e, true)
	if was.State == e.State && was.Reason == e.Reason {
		return
	}
	rep.agent.log.Warn("container setup failed, will retry", "container", rep.c.Key, "err", err)
	rep.agent.Record("retry", rep.c.Key.String(), err.Error())
}

// text joins s, if it counts, and the reason.
func text(first bool, s, reason string) string {
	switch {
	case !first:
		return reason
	case reason == "":
		return s
	}
	return s + ": " + reason
}

// show publishes the record's endpoint as users see it, and signals a change.
func (rep *reporter) show(rec *record, e Endpoint, unsettled bool) (was Endpoint) {
	was = rep.store(rec, e, unsettled)
	if endpointChanged(was, rec.shared.shown) {
		rep.agent.signal(StateChanged)
	}
	return was
}

// store is show without the signal.
func (rep *reporter) store(rec *record, e Endpoint, unsettled bool) (was Endpoint) {
	rep.agent.mu.Lock()
	defer rep.agent.mu.Unlock()
	was = rec.shared.shown
	e.Since = was.Since
	if e.State != was.State || e.Since.IsZero() {
		e.Since = rep.agent.now()
	}
	rec.shared.shown, rec.shared.unsettled, rec.shared.waitsForAddress = e, unsettled, false
	rec.shared.refused, rec.shared.refusedPorts = rec.refused, rec.published.refused
	switch {
	case e.State != StateShared:
		rec.shared.guestOf = ipam.Owner{}
	case rec.host != nil:
		rec.shared.guestOf = rec.host.Owner
	}
	return was
}

// explainMissingRoute shows on the other endpoints why the primary one is rejected.
func (rep *reporter) explainMissingRoute() {
	i := slices.IndexFunc(rep.c.order, func(r *record) bool { return r.role.primary && r.shared.shown.State == StateRejected })
	if i < 0 {
		return
	}
	rep.agent.mu.Lock()
	defer rep.agent.mu.Unlock()
	for _, r := range rep.c.order {
		if r.shared.shown.isUp() && r.shared.shown.Reason == "" {
			r.shared.shown.Reason = "no default route and no published ports: " + rep.c.order[i].shared.shown.Reason
		}
	}
}

// markHeld grades the container's endpoints, including those that an earlier pass attached.
func (rep *reporter) markHeld() {
	rep.agent.mu.Lock()
	defer rep.agent.mu.Unlock()
	for _, r := range rep.c.order {
		if r.shared.shown.isUp() && r.grade != GradeSync {
			r.grade, r.shared.shown.Grade = GradeHeld, GradeHeld
		}
	}
}

// markLate corrects the grade of endpoints that were up before the container's program started, but whose names were not.
func (rep *reporter) markLate(arrived []arrival) {
	rep.agent.mu.Lock()
	defer rep.agent.mu.Unlock()
	for _, a := range arrived {
		if r := a.record; r.grade == GradeEarly {
			r.grade, r.shared.shown.Grade = GradeLate, GradeLate
		}
	}
}

// leaseNames returns the names that the lease and the container's id do not give. A lease keeps
// the host name that it was bound with, which is all that members of level 2 know. AAAA is the
// label alone; whoever announces it checks the address.
func (rep *reporter) leaseNames(rec *record) ipam.LeaseNames {
	id, w := rep.c.idName(), rec.config
	own := w.Names
	if len(own) == 0 {
		own = []string{cmp.Or(w.Hostname, id)}
	}
	out := ipam.LeaseNames{Aliases: strings.Join(w.Aliases, ","), Project: w.Project, AAAA: w.AAAA}
	out.Ports, out.HTTPProbe = string(w.NamedPorts), w.ReadyPath != ""
	bound := w.Hostname
	if lease, ok := rep.agent.cfg.Leases.Lookup(rec.owner); ok {
		bound = lease.Hostname
	}
	if own[0] != cmp.Or(bound, id) || own[0] != cmp.Or(w.Hostname, id) {
		out.Primary = own[0]
	}
	out.Secondary = strings.Join(slices.DeleteFunc(slices.Clone(own[1:]), func(name string) bool { return name == id }), ",")
	if slices.Contains(own[1:], w.ReverseName) {
		out.Hostname = w.ReverseName
	}
	if rec.shared.request != nil && rec.shared.request.Source == SourceCNI && !rep.c.isAttachment() && labels.ValidName(rec.shared.request.Network) {
		out.CNINetwork = rec.shared.request.Network
	}
	return out
}
