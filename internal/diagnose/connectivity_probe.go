package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

const (
	// maxConcurrentProbes bounds the sockets and threads of one call of ProbePaths.
	maxConcurrentProbes = 64

	echoInterval, echoTimeout = 50 * time.Millisecond, time.Second

	// discardPort is the target of TCP probes. Temporary endpoints listen on it, and containers normally do not.
	discardPort = 9
	// tcpTimeout lets the kernel repeat a lost SYN twice.
	tcpTimeout = 3500 * time.Millisecond
)

// ProbePaths implements server.Connectivity. It sends the probes of `stellar check` and `stellar connectivity test`.
func (b *Backend) ProbePaths(ctx context.Context, paths []api.ConnectivityProbe, send func(api.ConnectivityProbed) error) error {
	p, err := b.parts()
	if err != nil {
		return err
	}
	sources := map[api.EndpointRef]probe.Source{}
	for _, path := range paths {
		if _, isOpen := sources[path.From]; !isOpen {
			source, closeSource := b.openSource(ctx, p, path.From)
			defer closeSource()
			sources[path.From] = source
		}
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slots, results := make(chan struct{}, maxConcurrentProbes), make(chan api.ConnectivityProbed, len(paths))
	for _, path := range paths {
		probing.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if ctx.Err() == nil {
				results <- describeResult(path.ID, b.probePath(ctx, p, sources[path.From], path))
			}
		})
	}
	for range paths {
		select {
		case result := <-results:
			if err := send(result); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// probePath sends the probes that one request asks for.
func (b *Backend) probePath(ctx context.Context, p *parts, from probe.Source, path api.ConnectivityProbe) probe.Result {
	if path.DNS {
		return from.Send(ctx, probe.DNSServer{Server: path.Target, Zone: zone.Domain})
	}
	if path.MTU > 0 {
		expected := pathMTU(p.Routes.Wants(), path.Target, path.MTU)
		result := from.Send(ctx, probe.PathMTU{
			Target: path.Target, Expected: expected, Tries: 2, Interval: echoInterval, Wait: echoTimeout,
		})
		return requireMTU(result, expected)
	}
	echo := probe.Echo{Target: path.Target, Count: 3, Size: 56, Interval: echoInterval, Timeout: echoTimeout}
	result := from.Send(ctx, echo)
	if !result.OK() || !path.TCP {
		return result
	}
	if tcp := probeDiscardPort(ctx, from, path.Target, path.Listens); !tcp.OK() && b.isPathAtFault(ctx, p, path) {
		result.Outcome, result.Err = tcp.Outcome, fmt.Errorf("ping passes, but TCP does not: %w", tcp.Err)
	}
	return result
}

// requireMTU turns the result of a PathMTU probe into a failure if packets of the expected size are lost.
func requireMTU(result probe.Result, expected int) probe.Result {
	if result.OK() && result.MTU < expected {
		result.Outcome = probe.Silent
		result.Err = fmt.Errorf("the path MTU is %d bytes, expected %d", result.MTU, expected)
	}
	return result
}

// probeDiscardPort tests whether TCP reaches the target. If the target does not listen, a reset counts as an answer.
// Only a probe in the opposite direction can then find a stateful firewall that sees one direction.
func probeDiscardPort(ctx context.Context, from probe.Source, target netip.Addr, listens bool) probe.Result {
	connection := probe.TCP{Target: netip.AddrPortFrom(target, discardPort), Timeout: tcpTimeout, Mode: probe.SYNOnly}
	if listens {
		connection.Mode = probe.AwaitClose
	}
	result := from.Send(ctx, connection)
	if result.OK() || result.Outcome == probe.Refused && !listens {
		return probe.Result{Outcome: probe.Answered}
	}
	result.Err = fmt.Errorf("%d/tcp: %w", discardPort, result.Err)
	return result
}

// isPathAtFault reports whether a failed TCP probe counts. A container's own firewall may drop the port, so a failure from
// or to a container counts only if temporary endpoints of the same nodes and network fail too.
func (b *Backend) isPathAtFault(ctx context.Context, p *parts, failed api.ConnectivityProbe) bool {
	if failed.Listens && failed.From.Namespace == netsetup.ProbeNamespace {
		return true
	}
	var subnet ipam.Subnet
	p.View(func(s *ipam.State) {
		if key, ok := s.SubnetOf(failed.Target); ok {
			subnet, _ = s.Subnet(key)
		}
	})
	if subnet.Node == "" {
		return true
	}
	h := b.handshake(ctx, p, p.NameOf(subnet.Node), subnet.Network, false)
	return h.Network != subnet.Network || !h.Result.OK()
}

func describeResult(id int, r probe.Result) api.ConnectivityProbed {
	described := api.ConnectivityProbed{ID: id, Sent: r.Sent, Received: len(r.RTTs), MTU: r.MTU}
	for _, rtt := range r.RTTs {
		described.RTT += api.Millis(rtt / time.Duration(len(r.RTTs)))
	}
	if r.Err != nil {
		described.Problem = r.Err.Error()
	}
	return described
}
