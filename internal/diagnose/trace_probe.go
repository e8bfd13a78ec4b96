package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/routes"
)

// These constants describe the echo requests of `trace --probe`.
const (
	traceEchoes       = 20
	traceEchoSize     = 40 // With its headers, such a packet has the 68 bytes that each IPv4 link carries.
	traceEchoInterval = 5 * time.Millisecond
	traceEchoTimeout  = 500 * time.Millisecond
	traceMTUTimeout   = 300 * time.Millisecond
	// maxRTTAllowance bounds the time that a long round trip adds to each timeout.
	maxRTTAllowance = 600 * time.Millisecond
)

// dockerDNSProbe is answered only if Stellar's relay intercepts the queries to Docker's embedded DNS server.
var dockerDNSProbe = probe.DNSServer{Server: dnsrelay.Resolver.Addr(), Zone: zone.Domain}

// traceSource returns the source for probes from the local host or container of a trace.
func traceSource(f *trace.Facts) probe.Source {
	switch {
	case f.Local.Kind != api.TraceContainer:
		return probe.Host()
	case f.NS < 0:
		return probe.Unavailable(api.Errorf(api.CodeConflict, "cannot send probes from %s: %s", f.Local, f.ContainerErr))
	}
	return probe.In(f.NS)
}

// sendEchoes sends the echo requests of `trace --probe`, and then measures the path's MTU. On a LAN, it takes up to about
// eight seconds.
func (p *parts) sendEchoes(ctx context.Context, f *trace.Facts) (*api.TraceProbe, error) {
	source, target := traceSource(f), f.Remote.Address
	if f.Local.Kind == api.TraceContainer {
		if f.Container == nil {
			return nil, api.Errorf(api.CodeConflict, "cannot send probes from %s: %s", f.Local, f.ContainerErr)
		}
		source = source.From(f.Local.Address)
	}
	report := &api.TraceProbe{MTU: p.expectedMTU(f)}
	if f.Container != nil && !f.Container.HasAddress(f.Ifname, f.Local.Address) {
		return report, nil // Another hop reports that the container has lost its address.
	}
	allowance := min(2*f.Tunnel.RTT, maxRTTAllowance)
	echoes := source.Send(ctx, probe.Echo{
		Target: target, Count: traceEchoes, Size: traceEchoSize,
		Interval: traceEchoInterval, Timeout: traceEchoTimeout + allowance,
	})
	if echoes.Outcome == probe.NotSent {
		return nil, fmt.Errorf("probe: %w", echoes.Err)
	}
	report.Sent, report.Received = echoes.Sent, len(echoes.RTTs)
	if !echoes.OK() {
		return report, nil
	}
	slices.Sort(echoes.RTTs)
	report.RTT = float64(echoes.RTTs[report.Received/2].Microseconds()) / 1000
	tries := 2 + int(2*allowance/traceMTUTimeout) // A long path loses more packets.
	sizes := source.Send(ctx, probe.PathMTU{
		Target: target, Expected: report.MTU, Tries: tries,
		Interval: traceEchoInterval, Wait: traceMTUTimeout + allowance,
	})
	if sizes.Outcome == probe.NotSent {
		return nil, fmt.Errorf("probe: %w", sizes.Err)
	}
	report.PathMTU = sizes.MTU
	return report, nil
}

// expectedMTU returns the size of the largest packet that should get from the local host or container to the destination.
func (p *parts) expectedMTU(f *trace.Facts) int {
	link := f.Uplink()
	switch {
	case f.Local.Kind == api.TraceContainer:
		link = f.ContainerLink()
	case f.SameNode && f.Routed:
		link, _ = f.Host.Link(f.RemoteIfname)
	case f.SameNode:
		link, _ = f.Host.Link(f.BridgeName)
	}
	mtu := link.MTU
	if f.Exit != nil && f.Exit.MTU > 0 {
		mtu = min(mtu, f.Exit.MTU)
	}
	if p.isClient(f.Remote.Address) {
		mtu = min(mtu, routes.ClientMTU)
	}
	return pathMTU(p.Routes.Wants(), f.Remote.Address, mtu)
}

// queryDNS sends a DNS query from the local container, and records the result in f. The query is normally sent only if
// the user passed --probe. For a container in a Docker network it is always sent, because it never leaves the
// container's network namespace.
func queryDNS(ctx context.Context, f *trace.Facts, requested bool) {
	query := probe.DNSServer{Server: f.DNS, Zone: zone.Domain}
	if f.UsesDNSRelay() {
		query, requested = dockerDNSProbe, true
	}
	f.Queried = requested && f.AsksDNS() && f.NS >= 0
	if f.Queried {
		f.Query = traceSource(f).Send(ctx, query).Err
	}
}

// connect opens a TCP connection to the traced port, and closes it without sending data.
func connect(ctx context.Context, f *trace.Facts) api.TraceHop {
	source := traceSource(f)
	if f.Bound {
		source = source.From(f.Local.Address)
	}
	target := netip.AddrPortFrom(f.Remote.Address, f.Port)
	return trace.Connection(f.Node, target, source.Send(ctx, probe.TCP{Target: target, Timeout: tcpTimeout}))
}
