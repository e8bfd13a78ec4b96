package diagnose

import (
	"context"
	"fmt"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const (
	// probesAtOnce bounds the sockets of one test on a node.
	probesAtOnce = 64
	// Of each probe.
	probeCount    = 3
	probeInterval = 50 * time.Millisecond
	probeWait     = time.Second
	probeSize     = 56
	// Of each size that is tried for the path's MTU.
	mtuTries = 2
)

// ProbePaths implements server.Connectivity.
func (b *Backend) ProbePaths(ctx context.Context, probes []api.ConnectivityProbe, send func(api.ConnectivityProbed) error) error {
	p, err := b.parts()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := trial{b: b, p: p, opened: map[api.EndpointRef]opened{}}
	defer t.close()
	for _, probe := range probes {
		if _, ok := t.opened[probe.From]; !ok && probe.From != (api.EndpointRef{}) {
			ns, err := b.probes.namespace(ctx, p, probe.From)
			t.opened[probe.From] = opened{ns, err}
		}
	}
	// Both channels hold all probes, so that no worker blocks.
	todo, results := make(chan api.ConnectivityProbe, len(probes)), make(chan api.ConnectivityProbed, len(probes))
	w := p.Routes.Wants()
	for _, probe := range probes {
		probe.MTU = pathMTU(w, probe.Target, probe.MTU)
		todo <- probe
	}
	close(todo)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	for range min(probesAtOnce, len(probes)) {
		tasks.Go(func() {
			for probe := range todo {
				if ctx.Err() == nil {
					results <- t.probe(ctx, probe)
				}
			}
		})
	}
	for range probes {
		select {
		case r := <-results:
			if err := send(r); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// trial is one ProbePaths at work.
type trial struct {
	b      *Backend
	p      *parts
	opened map[api.EndpointRef]opened
}

// opened is the namespace of an endpoint, or why it cannot be entered.
type opened struct {
	ns  *netsetup.Namespace
	err error
}

func (t *trial) close() {
	for _, o := range t.opened {
		if o.err == nil {
			o.ns.Close()
		}
	}
}

// probe tries one path.
func (t *trial) probe(ctx context.Context, probe api.ConnectivityProbe) api.ConnectivityProbed {
	if probe.DNS {
		return t.query(ctx, probe)
	}
	out := api.ConnectivityProbed{ID: probe.ID}
	s, err := t.socket(probe)
	if err != nil {
		out.Problem = err.Error()
		return out
	}
	defer s.Close()
	if probe.MTU > 0 {
		out.MTU, err = s.PathMTU(ctx, ping.MTUOptions{Target: probe.Target, Expected: probe.MTU, Tries: mtuTries, Interval: probeInterval, Wait: probeWait})
		out.Problem = mtuProblem(out.MTU, probe.MTU, err)
		return out
	}
	var sum time.Duration
	o := ping.Options{Target: probe.Target, Count: probeCount, Interval: probeInterval, Wait: probeWait, Size: probeSize}
	err = s.Run(ctx, o, func(r ping.Result) error {
		out.Sent++
		if r.OK() {
			out.Received++
			sum += r.RTT
		} else if out.Problem == "" || out.Problem == ping.NoAnswer { // what somebody said tells more
			out.Problem = told(r)
		}
		return nil
	})
	switch {
	case err != nil:
		out.Problem = err.Error()
	case out.Received > 0:
		out.RTT, out.Problem = api.Millis(sum/time.Duration(out.Received)), ""
	}
	if out.Problem == "" && probe.TCP {
		if err := t.connect(ctx, probe); err != nil {
			out.Problem = "ping passes, but TCP does not: " + err.Error()
		}
	}
	return out
}

// connect tries the path by TCP. A container's own firewall may drop port 9, so a failure from or to
// a container counts only if temporary endpoints of the same nodes and network do not pass either.
func (t *trial) connect(ctx context.Context, probe api.ConnectivityProbe) error {
	err := t.at(probe.From, func() error { return probeTCP(ctx, probe.Target, probe.Listens) })
	if err == nil || probe.Listens && probe.From.Namespace == netsetup.ProbeNamespace {
		return err
	}
	var subnet ipam.Subnet
	t.p.View(func(s *ipam.State) {
		if key, ok := s.SubnetOf(probe.Target); ok {
			subnet, _ = s.Subnet(key)
		}
	})
	if subnet.Node == "" {
		return err
	}
	if h := t.b.handshake(ctx, t.p, t.p.NameOf(subnet.Node), subnet.Network, false); h.Network != subnet.Network || h.Err != nil {
		return err
	}
	return nil
}

// query tries the path to a DNS server.
func (t *trial) query(ctx context.Context, probe api.ConnectivityProbe) api.ConnectivityProbed {
	var rtt time.Duration
	err := t.at(probe.From, func() (err error) {
		rtt, err = control.ProbeServer(ctx, probe.Target)
		return err
	})
	if err != nil {
		return api.ConnectivityProbed{ID: probe.ID, Sent: 1, Problem: err.Error()}
	}
	return api.ConnectivityProbed{ID: probe.ID, Sent: 1, Received: 1, RTT: api.Millis(rtt)}
}

// at runs fn in the network namespace of an endpoint, or for the zero ref in the host's.
func (t *trial) at(ref api.EndpointRef, fn func() error) error {
	o, inContainer := t.opened[ref]
	switch {
	case !inContainer:
		return fn()
	case o.err != nil:
		return o.err
	}
	return o.ns.Do(fn)
}

func (t *trial) socket(probe api.ConnectivityProbe) (*ping.Socket, error) {
	if probe.From == (api.EndpointRef{}) {
		return ping.Open(probe.MTU > 0)
	}
	o := t.opened[probe.From]
	if o.err != nil {
		return nil, o.err
	}
	return socketIn(o.ns, probe.Target, probe.MTU > 0)
}

// told says who said why there is no reply.
func told(r ping.Result) string {
	if r.From.IsValid() {
		return fmt.Sprintf("%s says: %s", r.From, r.Problem)
	}
	return r.Problem
}

// mtuProblem says what is wrong with a path; "" when it is as it should be.
func mtuProblem(found, expected int, err error) string {
	switch {
	case err != nil:
		return err.Error()
	case found == 0:
		return ping.NoAnswer
	case found < expected:
		return fmt.Sprintf("the path MTU is %d bytes, expected %d", found, expected)
	}
	return ""
}
