package node

import (
	"context"
	"math"
	"net/netip"
	"os"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/names"
	"stellar.io/stellar/ipam"
)

// newNames returns what tells this node's DNS server the names, nil where it is switched off.
func (n *Node) newNames(p *parts) *names.Feeder {
	c := n.opts.Config
	if !c.DNS.Enabled {
		return nil
	}
	return names.NewFeeder(names.FeederConfig{
		Socket:   names.SocketOf(c.SocketPath()),
		Settings: names.Settings{Listen: p.gateway(), Clients: []netip.Prefix{p.subnet.Prefix}, Node: strings.ToLower(n.id.Name)},
		Clients: func(s *ipam.State) (own []netip.Prefix) {
			for sub := range s.SubnetsOf(n.id.ID) {
				own = append(own, sub.Prefix)
			}
			return own
		},
		Forwarded: func() []netip.Prefix { return append(p.networks.OutboundSubnets(), p.subnet.Prefix) },
		View:      p.Store.View, Current: func() bool { return p.Store.Stats().Leader != "" },
		Version: n.opts.DNSVersion, Start: n.opts.StartDNS, Supervised: os.Getenv("NOTIFY_SOCKET") != "", Logger: n.log,
	})
}

// newAnnouncer returns what tells the cluster what this node's containers offer.
func (n *Node) newAnnouncer(p *parts) *names.Announcer {
	return names.NewAnnouncer(names.AnnouncerConfig{
		Offers: func() (out []names.Offer, changed <-chan struct{}) {
			_, _, changed = p.agent.Events(math.MaxUint64) // before the look: what comes later wakes
			for _, e := range p.agent.EndpointsWith(func(e *agent.Endpoint) bool { return e.Service != "" || e.Ready != 0 }) {
				out = append(out, names.Offer{Owner: e.Owner, Addr: e.Address, Hostname: e.PrimaryName(), Service: e.Service, Port: e.Ready})
			}
			return out, changed
		},
		Names: func(stored map[ipam.Owner]bool) map[ipam.Owner]ipam.LeaseNames {
			out := map[ipam.Owner]ipam.LeaseNames{}
			for _, e := range p.agent.EndpointsWith(func(e *agent.Endpoint) bool {
				return e.NamesKnown && (e.Names != ipam.LeaseNames{} || stored[e.Owner])
			}) {
				out[e.Owner] = e.Names
			}
			return out
		},
		Node: n.id.ID, View: p.Store.View, Propose: p.Propose, Logger: n.log,
	})
}

// upstreamProblems describes the dead resolvers of the host; "" without any.
func upstreamProblems(upstreams []names.Upstream) string {
	var problems []string
	for _, u := range upstreams {
		if u.Problem != "" {
			problems = append(problems, "the host's resolver "+u.Address.String()+" "+u.Problem)
		}
	}
	return strings.Join(problems, "; ")
}

// checkNames says whether this node's containers get answers.
func (n *Node) checkNames(ctx context.Context) api.Check {
	c := n.opts.Config
	out := api.Check{Name: "dns", State: api.OK}
	if !c.DNS.Enabled {
		out.Reason = "switched off: containers are not reached by name"
		return out
	}
	cl := n.dnsClient()
	defer cl.Close()
	s, err := cl.Status(ctx)
	out.State = api.Warn
	switch {
	case err != nil:
		out.Reason = "the DNS server does not answer: " + err.Error()
	case s.Problem != "":
		out.Reason = "names are not answered: " + s.Problem
	case s.Protocol < names.Protocol:
		out.State = api.Err
		out.Reason = "the DNS server is of an earlier version and forwards the queries of internal networks: `systemctl restart stellar-dns`, or end its process"
	case len(s.Silent) > 0:
		out.Reason = "left out, for their machines do not answer: the containers of " + strings.Join(s.Silent, ", ")
	case upstreamProblems(s.Upstreams) != "":
		out.Reason = "answering at " + s.Listen.String() + ", but " + upstreamProblems(s.Upstreams)
	default:
		out.State, out.Reason = api.OK, "answering at "+s.Listen.String()
	}
	return out
}
