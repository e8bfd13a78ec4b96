package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// AsksDNS reports whether the trace should check DNS, which it does if the source is a local container. An IPv6 trace
// skips the check, because containers query the DNS server over IPv4.
func (f *Facts) AsksDNS() bool {
	fromLocalContainer := f.Local.Kind == api.TraceContainer && !f.Answering && f.link(f.HostIfname).Index != 0
	return f.DNS.IsValid() && fromLocalContainer && !f.IPv6
}

// UsesDNSRelay reports whether Local sends its queries to Docker's DNS address, where Stellar's server intercepts them.
func (f *Facts) UsesDNSRelay() bool {
	return f.Lease.IsValid() || f.ConnectedAddress.IsValid() || f.NoDNSRoute
}

// Names builds the name resolution part of a trace. This is a single hop, which shows whether the local container can
// query this node's DNS server. The result is nil if f.AsksDNS is false. Names has no side effects.
func Names(f *Facts) []api.TraceHop {
	if !f.AsksDNS() {
		return nil
	}
	p := &path{f: f}
	if f.UsesDNSRelay() {
		p.add(whatDNS, "127.0.0.11", p.dockerDNSVerdict())
		return p.hops
	}
	v := p.dnsFilter()
	switch {
	case f.Queried && f.Query == nil:
		v = fine("answers by UDP and TCP")
	case f.Queried && v.state == api.TraceOK:
		v = broken(cause.DNSUnreachable, cause.FixDNS(f.DNSServerFails), "a query failed (%v)", f.Query)
	}
	p.add(whatDNS, f.DNS.String(), v)
	return p.hops
}

// DNSFindings evaluates the host's firewall for the DNS queries of the samples' containers.
func DNSFindings(samples []Facts) []api.CheckFinding {
	return findingsOf(samples, func(p *path) { p.add(whatDNS, p.f.DNS.String(), p.dnsFilter()) })
}

// dnsFilter evaluates the host's firewall for a query by UDP, and for one by TCP.
func (p *path) dnsFilter() verdict {
	f := p.f
	query := firewall.Packet{
		In: f.gatewayDev(), Src: f.Local.Address, Dst: f.DNS, Port: 53, DNS: true,
		Groups: f.Host.Groups(), Cluster: append([]netip.Prefix{f.Network}, f.OtherRanges...),
	}
	if !slices.ContainsFunc(query.Cluster, func(r netip.Prefix) bool { return r.Contains(query.Src) }) {
		query.Cluster = append(query.Cluster, f.Subnet)
	}
	for _, query.Protocol = range []string{"udp", "tcp"} {
		if v := p.firewall(f.Host.Filters, query, hooksOf("ip", "prerouting", "input"), cause.DNSUnreachable); v.isBroken() {
			v.detail = fmt.Sprintf("the queries of %s are dropped: %s", f.Local, v.detail)
			return v
		}
	}
	return fine("nothing drops")
}

// dockerDNSVerdict reports whether the container's test query to Docker's DNS address, 127.0.0.11, was answered. It
// ignores the host's firewall, because the DNS server listens inside the container's network namespace.
func (p *path) dockerDNSVerdict() verdict {
	switch {
	case !p.f.Queried:
		return unknown("not queried")
	case p.f.Query != nil:
		return broken(cause.DNSUnreachable, cause.FixDockerNames(cmp.Or(p.f.Endpoint.Name, p.f.Local.Container), p.f.DNSServerFails), "a query failed (%v)", p.f.Query)
	}
	return fine("answers")
}
