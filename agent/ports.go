package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/netsetup"
)

// published is what a record's owner publishes, as far as this process knows.
type published struct {
	ports   []publish.Port
	asked   []publish.Port      // the mappings that ports satisfy, of which some may be dynamic
	unknown bool                // an earlier agent may have published anything
	refused *labels.RejectError // why the endpoint, which is up, does not publish what is asked for; nil: it does
}

// addPortFacts fills in what the record's owner publishes and what it should.
func (r *record) addPortFacts(f *facts) {
	f.published = r.published.unknown || len(r.published.ports) > 0
	f.misses = r.config != nil && (r.published.unknown || !publish.Equal(r.published.asked, r.config.Publish))
	if !f.misses {
		r.published.refused = nil
	}
}

// publisher publishes the container's ports, and keeps record.published.
type publisher struct {
	agent *Agent
	c     *container
	clock *stopwatch
}

// publish makes the ports that are asked for lead to the container. Another one may have
// them: then this one is rejected, or stays as it is where it has its endpoint already.
func (pub *publisher) publish(ctx context.Context, rec *record) error {
	lease, ok := pub.agent.cfg.Leases.Lookup(rec.owner)
	if !ok {
		return errInspectAgain
	}
	was, asked := rec.published, rec.config.Publish
	set := pub.setPorts
	if slices.ContainsFunc(asked, publish.Port.Dynamic) {
		set = pub.publishDynamic
	}
	err := set(ctx, rec, lease.Addr, asked)
	if taken, ok := errors.AsType[*publish.TakenError](err); ok {
		err = labels.Reject("port-taken", "%s", pub.explainTaken(taken))
	}
	if refused, ok := asRejection(err); ok {
		if rec.endpoint == nil {
			return refused
		}
		rec.published.refused = refused
		return nil
	}
	if errors.Is(err, netsetup.ErrLocalPort) {
		return attachError(err, rec.owner.Interface)
	}
	if err != nil {
		return err
	}
	rec.published.asked = asked
	ports := rec.published.ports
	if len(ports) > 0 {
		pub.clock.lap("ports")
	}
	switch {
	case was.unknown && rec.endpoint != nil:
		// Most likely an earlier agent has published them, and said so.
	case len(ports) > 0:
		pub.agent.Record("publish", pub.c.Key.String(), publish.Describe(ports))
	case len(was.ports) > 0:
		pub.agent.Record("publish", pub.c.Key.String(), "all ports unpublished")
	}
	return nil
}

// unpublish closes the owner's ports, and gives those who wait for them their turn.
func (pub *publisher) unpublish(ctx context.Context, rec *record) error {
	addr := netip.Addr{}
	if lease, ok := pub.agent.cfg.Leases.Lookup(rec.owner); ok {
		addr = lease.Addr
	} else if rec.endpoint != nil {
		addr = rec.endpoint.Addr
	}
	return pub.setPorts(ctx, rec, addr, nil)
}

func (pub *publisher) setPorts(ctx context.Context, rec *record, addr netip.Addr, ports []publish.Port) error {
	was := rec.published.ports
	if err := pub.reservePorts(rec, ports); err != nil {
		return err
	}
	if err := pub.agent.cfg.Network.Publish(ctx, rec.owner, addr, ports); err != nil {
		return errors.Join(fmt.Errorf("publish ports: %w", err), pub.reservePorts(rec, was))
	}
	freed := len(was) > 0 || rec.published.unknown
	rec.published = published{ports: ports}
	if freed {
		pub.agent.AddressFreed()
	}
	return nil
}

// reservePorts replaces the owner's ports in the agent's table, or returns a
// *publish.TakenError. Network.Publish knows a port's owner only once that has an endpoint.
func (pub *publisher) reservePorts(rec *record, ports []publish.Port) error {
	pub.agent.mu.Lock()
	defer pub.agent.mu.Unlock()
	if taken, found := pub.agent.ports.Conflict(rec.owner, ports); found {
		return &publish.TakenError{Port: taken.Port, Owner: taken.Owner}
	}
	pub.agent.ports.Set(rec.owner, ports)
	return nil
}

// describeIPv6Ports fills in which ports IPv6 clients reach, and warns of the first one that they
// should and do not.
func (rep *reporter) describeIPv6Ports(rec *record, e *Endpoint) {
	if len(e.Ports) > 0 {
		e.IPv6Ports = rep.agent.cfg.Network.IPv6Ports(rec.endpoint.Addr)
	}
	open := map[publish.Port]bool{}
	for _, p := range e.IPv6Ports {
		open[p] = true
	}
	for _, r := range publish.Ranges(slices.DeleteFunc(slices.Clone(e.Ports), func(p publish.Port) bool { return open[p] })) {
		warning := r.Warning(e.IPv6Address.IsValid())
		if e.IPv6Address.IsValid() && r.ServesIPv6() {
			warning = "port " + r.String() + " is not published for IPv6 clients: another program has it"
		}
		e.Reason = cmp.Or(e.Reason, warning)
	}
}

// explainTaken says who has the port, by the name that people know.
func (pub *publisher) explainTaken(e *publish.TakenError) string {
	port := fmt.Sprintf("%d/%s", e.Port.HostPort, e.Port.ProtocolName())
	if e.Forwarded {
		return fmt.Sprintf("host port %s is taken: this node forwards it, see `stellar port ls`", port)
	}
	if e.Rule != "" {
		return fmt.Sprintf("host port %s is taken: a NAT rule in %s forwards it", port, e.Rule)
	}
	if e.Program != "" {
		return fmt.Sprintf("host port %s is taken: %s listens there", port, e.Program)
	}
	s := subjectOf(e.Owner)
	pub.agent.mu.Lock()
	defer pub.agent.mu.Unlock()
	name := ""
	if c := pub.agent.containers[s]; c != nil {
		name = c.shared.name
	}
	return fmt.Sprintf("host port %s is taken: container %s/%s publishes it", port, s.Namespace, cmp.Or(name, s.ID))
}
