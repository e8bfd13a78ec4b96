package diagnose

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/netsetup"
)

// Ping implements server.Connectivity.
func (b *Backend) Ping(ctx context.Context, r api.PingRequest, send func(api.PingMessage) error) error {
	p, err := b.parts()
	if err != nil {
		return err
	}
	d := b.directory(ctx, p)
	r.Target = p.overrideTarget(d, r.Target)
	ipv6, err := usesIPv6(r.IPv6, r.Target)
	if err != nil {
		return err
	}
	from := place{node: b.id.ID}
	if r.From != "" {
		if from, err = d.source(r.From); err != nil {
			return err
		}
	}
	d.asker = from
	if d, err = b.forTarget(d, p, r.Target); err != nil {
		return err
	}
	to, err := d.target(r.Target)
	if err != nil {
		return err
	}
	from, to = d.pair(from, to)
	if ipv6 {
		if to.address, err = pingTarget(d.prefix, r.Target, to); err != nil {
			return err
		}
		err := b.requireIPv6(ctx, p, from)
		if err == nil {
			err = b.requireIPv6(ctx, p, to)
		}
		if err != nil {
			return err
		}
	}
	if from.node != b.id.ID {
		return p.pingFrom(ctx, from, to, r, send)
	}
	s, err := b.socket(ctx, p, from.ref, to.address, false)
	if errors.Is(err, syscall.EAFNOSUPPORT) {
		return api.Errorf(api.CodeConflict, "cannot ping %s: the kernel of node %s has no IPv6", to.address, b.id.Name).WithHint(enableKernelIPv6)
	}
	if err != nil {
		return err
	}
	defer s.Close()
	start := api.PingStart{Node: b.id.Name, Target: to.name, Address: to.address}
	if from.ref != (api.EndpointRef{}) {
		start.From = from.name
	}
	if err := send(api.PingMessage{Start: &start}); err != nil {
		return err
	}
	o := ping.Options{Target: to.address, Count: r.Count, Interval: r.Interval, Wait: r.Wait, Size: r.Size}
	return s.Run(ctx, o, func(got ping.Result) error {
		return send(api.PingMessage{Reply: &api.PingReply{
			Seq: got.Seq, From: got.From, Bytes: got.Bytes, TTL: got.TTL, RTT: api.Millis(got.RTT), Problem: got.Problem,
		}})
	})
}

// pingFrom has another node send the requests.
func (p *parts) pingFrom(ctx context.Context, from, to place, r api.PingRequest, send func(api.PingMessage) error) error {
	c, err := p.Relay(ctx, from.node, from.hostPort)
	if err != nil {
		return err
	}
	r.From, r.Target = from.name, to.address.String() // which that node need not know by the same name
	return c.Ping(ctx, r, func(m api.PingMessage) error {
		if m.Start != nil {
			m.Start.Target = to.name
		}
		return send(m)
	})
}

// socket opens a socket in the namespace of an endpoint of this node, or for the zero
// ref in the host's. The caller closes it.
func (b *Backend) socket(ctx context.Context, p *parts, ref api.EndpointRef, target netip.Addr, dontFragment bool) (*ping.Socket, error) {
	if ref == (api.EndpointRef{}) {
		return ping.OpenFor(target, dontFragment)
	}
	ns, err := p.namespace(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return socketIn(ns, target, dontFragment)
}

func socketIn(ns *netsetup.Namespace, target netip.Addr, dontFragment bool) (s *ping.Socket, err error) {
	err = ns.Do(func() error {
		s, err = ping.OpenFor(target, dontFragment)
		return err
	})
	return s, err
}

// namespace opens an endpoint's network namespace: through the gate, and only if the
// endpoint's own interface leads there or is Docker's. The caller closes it.
func (p *parts) namespace(ctx context.Context, ref api.EndpointRef) (*netsetup.Namespace, error) {
	e, ok := p.findEndpoint(ref)
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "no endpoint of container %s on this node", ref)
	}
	var ns *netsetup.Namespace
	var err error
	switch path := p.Agent.NetNSPath(e.Owner); {
	case e.PID != 0:
		ns, err = p.Net.OpenPID(e.PID, time.Now())
	case path != "":
		ns, err = p.Net.OpenPath(path)
	default:
		return nil, api.Errorf(api.CodeConflict, "cannot enter the network namespace of %s: its endpoint is %s", ref, e.State).
			WithHint("`stellar endpoint inspect " + ref.String() + "` shows why")
	}
	if err != nil {
		return nil, refusal(fmt.Errorf("%s: %w", ref, err))
	}
	all, err := p.Net.EndpointsIn(ctx, ns)
	if err == nil && !e.DockerAddress.IsValid() && !slices.ContainsFunc(all, func(there netsetup.Endpoint) bool { return there.Addr == e.Address }) {
		err = api.Errorf(api.CodeConflict, "the interface of %s is not in its network namespace", ref).
			WithHint("`stellar endpoint repair " + ref.String() + "` restores it")
	}
	if err != nil {
		ns.Close()
		return nil, err
	}
	return ns, nil
}

// refusal gives the reason why a namespace is not entered its code.
func refusal(err error) error {
	switch {
	case errors.Is(err, netsetup.ErrHostNamespace):
		return api.Errorf(api.CodeDenied, "%w", err)
	case errors.Is(err, netsetup.ErrNotNamespace), errors.Is(err, netsetup.ErrProcessGone), errors.Is(err, os.ErrNotExist):
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	return err
}

// findEndpoint finds an endpoint of this node, by the interface, too, if the ref has one.
func (p *parts) findEndpoint(ref api.EndpointRef) (agent.Endpoint, bool) {
	for _, e := range p.Directory.Endpoints() {
		if e.Key.Namespace == ref.Namespace && e.Key.ID == ref.Container && (ref.Ifname == "" || e.Ifname == ref.Ifname) {
			return e, true
		}
	}
	return agent.Endpoint{}, false
}
