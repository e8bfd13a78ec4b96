package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/network/exits"
)

const (
	// exitProbeTTL makes a probe pass this node and expire at the exit node, so that no packet reaches the internet.
	exitProbeTTL = 2
	// The probes span several seconds, because Linux sends only one ICMP error per second to each address.
	exitProbes, exitProbeInterval, exitProbeWait = 8, 400 * time.Millisecond, 1500 * time.Millisecond
)

// internetSample returns an address that stands for the internet. It is reserved for documentation (RFC 5737), and lies
// outside the destinations that bypass the exit.
func internetSample(spec exitroute.Spec) (sample netip.Addr) {
	for _, text := range []string{"198.51.100.77", "203.0.113.77", "192.0.2.77"} {
		sample = netip.MustParseAddr(text)
		if !spec.IsLocal(sample) {
			break
		}
	}
	return sample
}

// probeExit sends packets from a temporary endpoint in a network to the network's exit node. The finding is zero if that
// node has answered. An error means that no packet could be sent.
func (b *Backend) probeExit(ctx context.Context, p *parts, spec exitroute.Spec, n exits.Network) (cause.Finding, error) {
	e, err := b.probes.acquire(ctx, p, probeSlot{network: n.Name})
	if err != nil {
		return cause.Finding{}, err
	}
	defer b.probes.release([]*probeEndpoint{e})
	ns, err := b.probes.namespace(p, e.Ref())
	if err != nil {
		return cause.Finding{}, err
	}
	defer func() { _ = ns.Close() }() // The namespace was not modified, so a close error does not matter.
	routes, err := egress.DefaultRoutes(ns.FD())
	if err != nil {
		return cause.Finding{}, err
	}
	if f, err := misroutedExit(spec, n, routes, internetSample(spec)); f.Code != "" || err != nil {
		return f, err
	}
	result := probe.In(ns.FD()).Send(ctx, probe.Echo{
		Target: internetSample(spec), TTL: exitProbeTTL, Count: exitProbes, Interval: exitProbeInterval, Timeout: exitProbeWait,
	})
	if !result.IsLost() {
		return cause.Finding{}, result.Err
	}
	return cause.Finding{
		Code: cause.ExitSilent, Subject: n.Exit, Mend: "on node " + n.Exit + ": stellar check",
		Message: fmt.Sprintf("network %s has no internet access: its exit %s does not answer a probe through the tunnel (%v)", n.Name, n.Exit, result.Err),
	}, nil
}
