package diagnose

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/dns/control"
)

// blockedDockerPorts returns the ports that Docker could not publish because Stellar listens on them.
func (b *Backend) blockedDockerPorts(ctx context.Context, p *parts) (blocked []check.BlockedPort) {
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	tunnel := cmp.Or(b.cfg.Tunnel.Port, b.cfg.ListenPort()) // Kernel WireGuard has no process, so match it by port.
	containers, _ := p.Directory.DockerContainers(ctx)      // none after an error
	for _, c := range containers {
		if !c.IsStopped() {
			continue
		}
		inspected, _ := p.Directory.Inspect(ctx, c.ID)
		if !strings.Contains(inspected.State.Error, "address already in use") {
			continue
		}
		var table publish.Table[string]
		table.Set(c.Name, inspected.RequestedPorts())
		for l, err := range procfs.Listeners(&table, nil) {
			isKernelTunnel := l.Program == "" && l.Protocol == unix.IPPROTO_UDP && l.HostPort == tunnel
			isStellars := strings.HasPrefix(l.Program, "stellar") || isKernelTunnel
			if err == nil && isStellars {
				blocked = append(blocked, check.BlockedPort{Name: labels.Printable(c.Name), Port: l.HostPort, Program: cmp.Or(l.Program, "Stellar's tunnel")})
			}
		}
	}
	return blocked
}

// maxNameProbes is the maximum number of Docker containers from which one check sends a DNS query.
const maxNameProbes = 16

// probeDockerNames queries 127.0.0.11 for the cluster's domain from inside each container. It returns the containers
// that get no answer.
func (p *parts) probeDockerNames(ctx context.Context, endpoints []agent.Endpoint) []check.Nameless {
	endpoints = endpoints[:min(len(endpoints), maxNameProbes)]
	found := make([]check.Nameless, len(endpoints))
	var probes sync.WaitGroup
	for i, e := range endpoints {
		probes.Go(func() {
			ns, err := p.namespace(ctx, api.EndpointRef{Namespace: e.Key.Namespace, Container: e.Key.ID, Network: e.Network})
			if err != nil {
				return // The container has ended, or its problem gets a separate finding.
			}
			defer func() { _ = ns.Close() }() // The namespace was not modified, so a close error does not matter.
			if err := ns.Do(func() error { return control.ProbeRelay(ctx) }); err != nil && ctx.Err() == nil {
				found[i] = check.Nameless{Who: e.Key.String(), Name: e.Name, Problem: err.Error()}
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(found, func(n check.Nameless) bool { return n.Problem == "" })
}
