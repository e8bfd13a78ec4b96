package node

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// newNames returns what tells this node's DNS server the names, nil where it is switched off.
func (n *Node) newNames(p *parts) *feeder.Feeder {
	c := n.opts.Config
	port, err := p.Net.RedirectDNS()
	if err != nil {
		n.log.Warn("the DNS server takes port 53 of the gateway, so no other program can listen at port 53 of all addresses", "err", err)
	}
	if !c.DNS.Enabled {
		return nil
	}
	return feeder.NewFeeder(feeder.FeederConfig{
		Socket:   control.SocketOf(c.SocketPath()),
		Settings: zone.Settings{Listen: p.Gateway(), Port: port, NamedGateway: netsetup.RoutedGateway, Clients: []netip.Prefix{p.Subnet.Prefix}, Node: strings.ToLower(n.id.Name)},
		Clients: func(s *ipam.State) (own []netip.Prefix) {
			for sub := range s.SubnetsOf(n.id.ID) {
				own = append(own, sub.Prefix)
			}
			return own
		},
		Forwarded: p.Networks.OutboundSubnets,
		Read:      p.Read, Current: func() bool { return p.Store.QuickStats().Leader != "" },
		Node: n.id.ID, Own: p.offers.Load(), Fetch: p.FetchHosts, Connected: p.relays.Resend, Changed: p.hostsChanged,
		Version: n.opts.DNSVersion, Start: n.opts.StartDNS, Supervised: os.Getenv("NOTIFY_SOCKET") != "", Logger: n.log,
	})
}

// newAnnouncer returns what observes this node's endpoints and tells the cluster their names.
func (n *Node) newAnnouncer(p *parts) *feeder.Announcer {
	return feeder.NewAnnouncer(feeder.AnnouncerConfig{
		Endpoints: p.namedLeases, Local: n.localNames, Node: n.id.ID, View: p.Store.View, Propose: p.Propose, Logger: n.log,
		Reported: p.Forwards.TargetsChanged,
		ReadinessChanged: func() { // These parts are created after the announcer.
			p.Directory.Changed()
			p.services.Changed()
		},
	})
}

// hosts implements service.Parts.Hosts. Without a leader, the zone is newer than the replicated state.
func (p *parts) hosts() (all []zone.Host) {
	if names := p.names.Load(); names != nil {
		if all, isLoaded := names.Hosts(); isLoaded {
			return all
		}
	}
	p.View(func(s *ipam.State) { all = feeder.HostsOf(s) })
	return all
}

// upstreamProblems describes the dead resolvers of the host; "" without any.
func upstreamProblems(upstreams []control.Upstream) string {
	var problems []string
	for _, u := range upstreams {
		if u.Problem != "" {
			problems = append(problems, "the host's resolver "+u.Address.String()+" "+u.Problem)
		}
	}
	return strings.Join(problems, "; ")
}

// namedLeases implements feeder.AnnouncerConfig.Endpoints.
func (p *parts) namedLeases() (subnets []netip.Prefix, leases []directory.Lease) {
	for _, sub := range p.Networks.Subnets() {
		subnets = append(subnets, sub.Prefix)
	}
	return subnets, p.Directory.Leases(p.Address().Addr())
}

// serveHosts implements peerapi.HostsFunc.
func (n *Node) serveHosts(caller ipam.NodeID, leaderless bool) ([]byte, error) {
	p, err := n.ready()
	if err != nil {
		return nil, err
	}
	f := p.names.Load()
	if f == nil {
		return p.offers.Load().Report().Encode()
	}
	report, err := f.ServeReport(caller, leaderless)
	if errors.Is(err, feeder.ErrStarting) {
		return nil, api.Errorf(api.CodeNoLeader, "%w", err)
	}
	return report, err
}

// dnsAnswers begins the reason of the check "dns" while the DNS server works.
const dnsAnswers = "answering at "

// checkNames says whether this node's containers get answers.
func (n *Node) checkNames(ctx context.Context) api.Check {
	c := n.opts.Config
	out := api.Check{Name: cause.CheckDNS, State: api.OK}
	if !c.DNS.Enabled {
		out.Reason = "disabled: container names do not resolve"
		return out
	}
	cl := n.dnsClient()
	defer cl.Close()
	s, err := cl.Status(ctx)
	var unfetched []string
	if p := n.current(); p != nil {
		unfetched = p.names.Load().Unfetched()
	}
	out.State = api.Warn
	switch {
	case err != nil:
		out.Reason = "the DNS server does not answer: " + err.Error()
	case s.Problem != "":
		out.Reason = "cannot serve DNS: " + s.Problem
	case s.Protocol < control.Protocol:
		out.Reason = "the DNS server is of an earlier version, and may give wrong answers"
		return out.WithFix(hint.Restart(hint.DNSServer).String())
	case len(s.Silent) > 0:
		out.Serving = true
		out.Reason = "DNS prefers other replicas to the containers on these unreachable nodes: " + strings.Join(s.Silent, ", ")
	case upstreamProblems(s.Upstreams) != "":
		out.Serving = true
		out.Reason = dnsAnswers + s.Listen.String() + ", but " + upstreamProblems(s.Upstreams)
	case len(unfetched) > 0: // the check "leader" warns
		out.State = api.OK
		out.Reason = dnsAnswers + s.Listen.String() + "; without a leader, names may be out of date for the containers of " + strings.Join(unfetched, ", ")
	default:
		out.State, out.Reason = api.OK, dnsAnswers+s.Listen.String()
	}
	return out
}

// checkDockerHealth warns while the results of Docker's health checks are not known.
func (n *Node) checkDockerHealth() []api.Check {
	if p := n.current(); p != nil {
		if err := p.Directory.HealthErr(); err != nil {
			check := api.Check{Name: cause.DockerHealth, State: api.Warn, Reason: "unhealthy containers stay in DNS answers, because Docker does not answer: " + err.Error()}
			return []api.Check{check.WithFix("name Docker's socket: " + hint.SetConfig("docker.address", "SOCKET").String())}
		}
	}
	return nil
}
