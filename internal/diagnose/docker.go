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
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
)

// dockerFacts collects the facts about Docker's running containers. If containerd does not answer, the list of
// containers is empty, and a separate finding reports the failure.
func (b *Backend) dockerFacts(ctx context.Context, p *parts, endpoints []agent.Endpoint) check.Docker {
	cfg, networks := b.cfg.Containerd, p.Networks.Subnets()
	facts := check.Docker{Ignored: slices.Contains(cfg.IgnoreNamespaces, dockerstate.Namespace), Blocked: b.blockedDockerPorts(ctx, p)}
	facts.Renumberings = b.dockerRenumberings(ctx)
	var relayed []agent.Endpoint
	for _, e := range endpoints {
		for _, r := range publish.Ranges(e.DockerPorts) {
			facts.Published = append(facts.Published, check.Published{Who: e.Key.String(), Name: e.Name, Range: r})
		}
		bridge := e.Owner.Interface
		if e.DockerAddress.IsValid() && !slices.ContainsFunc(facts.Senders, func(s check.Source) bool { return s.HostIfname == bridge }) {
			facts.Senders = append(facts.Senders, check.Source{Network: e.Network, Addr: e.DockerAddress, HostIfname: bridge, Internal: true}) // Internal skips the egress check, which is Docker's job.
		}
	}
	client, err := events.New(events.Config{Address: cfg.Address, CallTimeout: nowTimeout, KeepLabel: labels.Matters})
	if err != nil {
		return facts
	}
	defer func() { _ = client.Close() }()         // The client has only read, so a close error does not matter.
	containers, _ := client.DockerContainers(ctx) // The list is empty after an error.
	dockerNetworks := sync.OnceValue(func() []api.DockerNetwork { return b.dockerNetworks(ctx) })
	for _, c := range containers {
		network := cmp.Or(labels.OfUser(&c, labels.Trust{}, labels.Network), c.Annotations[labels.Network])
		fact := check.DockerContainer{
			Who: c.String(), Name: cmp.Or(labels.Name(&c, labels.Trust{}), c.ID), Asks: network != "" && !labelspec.Declines(network, p.Networks.Names()),
		}
		in := func(network string) bool {
			return slices.ContainsFunc(endpoints, func(e agent.Endpoint) bool { return e.Key == c.Key && (network == "" || e.Network == network) })
		}
		switch {
		case c.Docker == nil:
		case c.Docker.Err != nil && !in(""):
			fact.Unreadable = c.Docker.Err.Error()
		case network == "" && c.Docker.Service != "":
			fact.Missing = filter(c.Docker.Networks, func(ofDocker string) bool {
				name := compose.NetworkName(ofDocker)
				nodeHasNetwork := slices.ContainsFunc(networks, func(s ipam.Subnet) bool { return s.Network == name })
				return nodeHasNetwork && !in(name) && needsConnecting(ofDocker, dockerNetworks())
			})
		}
		facts.Containers = append(facts.Containers, fact)
		i := slices.IndexFunc(endpoints, func(e agent.Endpoint) bool {
			return e.Key == c.Key && e.State == agent.StateAttached && e.ResolvConf.State == agent.ResolvConfStellar
		})
		if i >= 0 && c.Docker != nil && len(c.Docker.Networks) > 0 {
			relayed = append(relayed, endpoints[i])
		}
	}
	facts.Nameless = b.probeDockerNames(ctx, p, relayed)
	return facts
}

// dockerRenumberings returns the old and new addresses of the managed Docker networks, or nothing if dockerd does not
// answer in time.
func (b *Backend) dockerRenumberings(ctx context.Context) []firewall.Renumbering {
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	changes, err := b.node.DockerRenumberings(ctx)
	if err != nil {
		b.log.Debug("cannot compare Docker's networks with their originals", "err", err)
	}
	return changes
}

// dockerNetworks lists Docker's networks. It returns nothing if dockerd is stopped, or does not answer in time.
func (b *Backend) dockerNetworks(ctx context.Context) []api.DockerNetwork {
	if dockerstate.NewAPI(b.cfg.Docker.Address).DaemonPID() == "" { // A connection would make systemd start dockerd.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	list, err := b.node.ListDockerNetworks(ctx)
	if err != nil {
		b.log.Debug("cannot list Docker's networks", "err", err)
	}
	return list
}

// needsConnecting reports whether to suggest `stellar docker connect` for a container that lacks an endpoint in the
// given Docker network. It returns false if the network is already connected or managed. It also returns false if a
// docker-network finding already reports a problem with the network.
func needsConnecting(name string, all []api.DockerNetwork) bool {
	i := slices.IndexFunc(all, func(n api.DockerNetwork) bool { return n.Name == name })
	if i < 0 {
		return true
	}
	return all[i].State == api.DockerPlain && all[i].Problem == ""
}

// openDockerNetworks returns a note for each network that is open to the LAN and has Docker containers on this node.
func openDockerNetworks(p *parts) (notes []string) {
	var names []string
	for _, e := range p.Directory.Endpoints() {
		if dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace {
			names = append(names, e.Network)
		}
	}
	p.View(func(s *ipam.State) { notes = networks.OpenToLAN(s, names) })
	return notes
}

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
// that get no answer. A container whose namespace cannot be opened has ended, or gets a separate finding.
func (b *Backend) probeDockerNames(ctx context.Context, p *parts, endpoints []agent.Endpoint) []check.Nameless {
	endpoints = endpoints[:min(len(endpoints), maxNameProbes)]
	found := make([]check.Nameless, len(endpoints))
	var probing sync.WaitGroup
	for i, e := range endpoints {
		probing.Go(func() {
			source, closeSource := b.openSource(ctx, p, api.EndpointRef{Namespace: e.Key.Namespace, Container: e.Key.ID})
			defer closeSource()
			if result := source.Send(ctx, dockerDNSProbe); !result.OK() && result.Outcome != probe.NotSent {
				found[i] = check.Nameless{Who: e.Key.String(), Name: e.Name, Problem: result.Err.Error()}
			}
		})
	}
	probing.Wait()
	return slices.DeleteFunc(found, func(n check.Nameless) bool { return n.Problem == "" })
}
