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
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/dns/control"
)

// blockedDockerPorts returns the ports that Docker could not publish, and that a socket of Stellar holds.
func (b *Backend) blockedDockerPorts(ctx context.Context) (blocked []check.BlockedPort) {
	docker := dockerstate.NewAPI(b.cfg.Docker.Address)
	if docker.DaemonPID() == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	tunnel := cmp.Or(b.cfg.Tunnel.Port, b.cfg.Listen.Port(), config.DefaultPort) // the kernel's socket has no program
	for name, ports := range docker.RefusedPorts(ctx) {
		var table publish.Table[string]
		table.Set(name, ports)
		for l, err := range procfs.Listeners(&table, nil) {
			if err == nil && (strings.HasPrefix(l.Program, "stellar") || l.Program == "" && l.Protocol == unix.IPPROTO_UDP && l.HostPort == tunnel) {
				blocked = append(blocked, check.BlockedPort{Name: labels.Printable(name), Port: l.HostPort, Program: cmp.Or(l.Program, "Stellar's tunnel")})
			}
		}
	}
	return blocked
}

// maxNameProbes bounds how many of Docker's containers one check asks from.
const maxNameProbes = 16

// probeDockerNames asks for the cluster's domain from inside the containers that have Docker's DNS server, and returns those that get no answer.
func (p *parts) probeDockerNames(ctx context.Context, endpoints []agent.Endpoint) []check.Nameless {
	endpoints = endpoints[:min(len(endpoints), maxNameProbes)]
	found := make([]check.Nameless, len(endpoints))
	var probes sync.WaitGroup
	for i, e := range endpoints {
		probes.Go(func() {
			ns, err := p.namespace(ctx, api.EndpointRef{Namespace: e.Key.Namespace, Container: e.Key.ID, Network: e.Network})
			if err != nil {
				return // the container has ended, or has a finding of its own
			}
			defer func() { _ = ns.Close() }() // it was only entered
			if err := ns.Do(func() error { return control.ProbeRelay(ctx) }); err != nil && ctx.Err() == nil {
				found[i] = check.Nameless{Who: e.Key.String(), Name: e.Name, Problem: err.Error()}
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(found, func(n check.Nameless) bool { return n.Problem == "" })
}
