package diagnose

import (
	"context"
	"errors"
	"syscall"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/ping"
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
	source, closeSource := b.openSource(ctx, p, from.ref)
	s, err := source.EchoSocket(to.address)
	closeSource()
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
