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
	from, to, err := b.findPingEnds(ctx, p, r)
	if err != nil {
		return err
	}
	if from.node != b.id.ID {
		return p.pingFrom(ctx, from, to, r, send)
	}
	source, closeSource := b.openSource(ctx, p, from.ref)
	socket, err := source.EchoSocket(to.address)
	closeSource()
	if errors.Is(err, syscall.EAFNOSUPPORT) {
		return api.Errorf(api.CodeConflict, "cannot ping %s: the kernel of node %s has no IPv6", to.address, b.id.Name).
			WithHint(enableKernelIPv6)
	}
	if err != nil {
		return err
	}
	defer socket.Close()
	start := api.PingStart{Node: b.id.Name, Target: to.name, Address: to.address}
	if from.isContainer() {
		start.From = from.name
	}
	if err := send(api.PingMessage{Start: &start}); err != nil {
		return err
	}
	options := ping.Options{Target: to.address, Count: r.Count, Interval: r.Interval, Wait: r.Wait, Size: r.Size}
	return socket.Run(ctx, options, func(got ping.Result) error {
		return send(api.PingMessage{Reply: &api.PingReply{
			Seq: got.Seq, From: got.From, Bytes: got.Bytes, TTL: got.TTL, RTT: api.Millis(got.RTT), Problem: got.Problem,
		}})
	})
}

// findPingEnds returns the source and the target of a ping. The target's address is of the family that the request asks for.
func (b *Backend) findPingEnds(ctx context.Context, p *parts, r api.PingRequest) (from, to entry, err error) {
	names := b.nameTable(ctx, p)
	target := p.overrideTarget(names, r.Target)
	ipv6, err := usesIPv6(r.IPv6, target)
	if err != nil {
		return from, to, err
	}
	from = entry{node: b.id.ID}
	if r.From != "" {
		from, err = names.findSource(r.From)
	}
	if err != nil {
		return from, to, err
	}
	names, err = b.forTarget(names.seenFrom(from), p, target)
	if err != nil {
		return from, to, err
	}
	to, err = names.findTarget(target)
	if err != nil {
		return from, to, err
	}
	from, to = names.pair(from, to)
	if !ipv6 {
		return from, to, nil
	}
	to.address, err = pingTarget(names.prefix, target, to)
	if err != nil {
		return from, to, err
	}
	if err := b.requireIPv6(ctx, p, from); err != nil {
		return from, to, err
	}
	return from, to, b.requireIPv6(ctx, p, to)
}

// pingFrom has another node send the requests.
func (p *parts) pingFrom(ctx context.Context, from, to entry, r api.PingRequest, send func(api.PingMessage) error) error {
	c, err := p.Relay(ctx, from.node, from.nodeAddress)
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
