package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/exits"
)

// A container's queries to a public resolver take the exit, and the resolver of the home's provider may refuse the exit's
// address. Docker's embedded resolver sends its queries from the container too, unless Docker 28 or later has taken the
// servers from the host.

// maxResolverProbes is the number of containers whose resolvers are probed at the same time.
const maxResolverProbes = 64

// checkExitDNS reports each container that resolves no public names because of its exit.
func (b *Backend) checkExitDNS(ctx context.Context, p *parts, state exits.State, members []exitMember, r *check.ExitReport) {
	findings := make([]cause.Finding, len(members))
	var probes errgroup.Group
	probes.SetLimit(maxResolverProbes)
	for i, m := range members {
		if m.usesExit(state) {
			probes.Go(func() (err error) {
				findings[i], err = b.probeResolvers(ctx, p, state, m)
				return err
			})
		}
	}
	r.AddError(probes.Wait())
	r.Add(findings...)
}

// probeResolvers resolves a public name as a container does. It blames the exit only for resolvers that answer the host.
func (b *Backend) probeResolvers(ctx context.Context, p *parts, state exits.State, m exitMember) (cause.Finding, error) {
	servers, upstreams, readErr := resolversOf(ctx, p, m)
	ns, err := p.openNamespace(m.endpoint)
	if err != nil {
		return cause.Finding{}, nil // The container has ended.
	}
	defer func() { _ = ns.Close() }() // The namespace was not modified, so a close error does not matter.
	if readErr != nil {
		return cause.Finding{}, fmt.Errorf("read the resolvers of %s: %w", m.name(), readErr)
	}
	behindExit := slices.DeleteFunc(slices.Concat(servers, upstreams), func(a netip.Addr) bool { return !a.IsGlobalUnicast() || state.Spec.IsLocal(a) })
	if len(behindExit) == 0 {
		return cause.Finding{}, nil
	}
	if working, err := answeringServers(ctx, probe.In(ns.FD()), servers); len(working) > 0 || err != nil {
		return cause.Finding{}, err
	}
	refusing, err := answeringServers(ctx, probe.Host(), behindExit)
	if len(refusing) == 0 || err != nil {
		return cause.Finding{}, err
	}
	return m.resolverFinding(refusing, m.inspect(ctx, p)), nil
}

// resolversOf returns the servers that a container asks, and the servers that Docker asks from that container.
func resolversOf(ctx context.Context, p *parts, m exitMember) (servers, upstreams []netip.Addr, err error) {
	reading, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	r, err := resolvconf.ResolversOf(reading, m.endpoint.PID)
	if !r.UpstreamsKnown && slices.Contains(r.Servers, dnsrelay.Resolver.Addr()) {
		r.Upstreams = nil
		for _, server := range m.inspect(ctx, p).HostConfig.DNS {
			if addr, err := netip.ParseAddr(server); err == nil {
				r.Upstreams = append(r.Upstreams, addr)
			}
		}
		if len(r.Upstreams) == 0 {
			host, _ := resolvconf.Read("/etc/resolv.conf") // Without that file, Docker uses resolvers that answer everyone.
			r.Upstreams = host.Servers
		}
	}
	return r.Servers[:min(len(r.Servers), zone.MaxServers)], r.Upstreams[:min(len(r.Upstreams), zone.MaxServers)], err
}

// answeringServers returns the servers that resolve a public name for the source.
func answeringServers(ctx context.Context, from probe.Source, servers []netip.Addr) ([]string, error) {
	answering := make([]string, len(servers))
	var queries errgroup.Group
	for i, server := range servers {
		queries.Go(func() error {
			switch result := from.Send(ctx, probe.DNSRecursion{Server: server}); result.Outcome {
			case probe.Answered:
				answering[i] = server.String()
			case probe.NotSent:
				return result.Err
			default:
			}
			return ctx.Err()
		})
	}
	err := queries.Wait()
	return slices.DeleteFunc(answering, func(server string) bool { return server == "" }), err
}

func (m exitMember) resolverFinding(refusing []string, s dockerstate.Inspected) cause.Finding {
	open := "9.9.9.9"
	if slices.Contains(refusing, open) {
		open = "1.1.1.1"
	}
	fix := fmt.Sprintf("create %s again with a resolver that answers everyone, such as `--dns %s`", m.name(), open)
	if m.service(s) != "" {
		fix = m.editService(s, "a resolver that answers everyone, such as `dns: ["+open+"]`")
	}
	return cause.Finding{
		Code: cause.ExitDNS, Subject: m.endpoint.Key.String(), Mend: fix,
		Message: fmt.Sprintf("%s resolves no public names: its resolver %s answers this machine, but not the queries that leave through node %s, the exit of network %s",
			m.name(), strings.Join(refusing, " or "), m.network.Exit, m.network.Name),
	}
}
