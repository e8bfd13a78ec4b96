package diagnose

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/ipam"
)

// interfacesOf returns the expected network configuration of each running container. dns is the DNS server's address, or
// zero if DNS is disabled.
func interfacesOf(s *ipam.State, endpoints []agent.Endpoint, dns netip.Addr) (out []check.ContainerInterface) {
	endpoints = slices.DeleteFunc(slices.Clone(endpoints), func(e agent.Endpoint) bool { return e.DockerAddress.IsValid() }) // Docker configures these interfaces.
	containers := map[events.Key][]agent.Endpoint{}
	for _, e := range endpoints {
		if isUp(e) {
			containers[e.Key] = append(containers[e.Key], e)
		}
	}
	t, samples := topologyOf(s), sampleAddresses(s)
	for _, e := range endpoints {
		if e.State != agent.StateAttached || e.PID == 0 {
			continue
		}
		all := containers[e.Key]
		in := check.ContainerInterface{
			Who: e.Key.String(), Ifname: e.Ifname, HostIfname: e.HostIfname, Address: e.Address, Out: e.DefaultRoute, PID: e.PID, NetNS: e.NetNS,
			Network: e.Network, IPv6Address: e.IPv6Address, SkipDefault: !t.shouldHaveDefaultRoute(e, all), DockerResolver: e.DockerResolver && dns.IsValid(),
		}
		if e.ConnectedNetwork != "" {
			in.SkipDefault = true // The default route is Docker's.
			in.Connected = check.ConnectedContainer{
				Name: labels.Printable(e.Name), Address: e.ConnectedAddress, HadInterfaceAtStart: e.Grade == agent.GradeHeld || e.Grade == agent.GradeEarly,
			}
		}
		if len(all) > 1 {
			for _, o := range all {
				if o.Ifname != e.Ifname {
					in.Siblings = append(in.Siblings, o.Ifname)
				}
			}
			in.Targets = t.targets(e, all, samples)
			if dns.IsValid() && e.Ifname == all[0].Ifname && !e.NoDNSRoute {
				in.Targets = append(in.Targets, check.Target{What: "the DNS server", Addr: dns, By: append([]string{e.Ifname}, in.Siblings...)})
			}
		}
		out = append(out, in)
	}
	return out
}

// shouldHaveDefaultRoute reports whether the container's default route should go through e. all lists the container's
// endpoints, and the result is true for at most one of them. A container that uses only internal networks needs no
// default route.
func (t topology) shouldHaveDefaultRoute(e agent.Endpoint, all []agent.Endpoint) bool {
	i := slices.IndexFunc(all, func(o agent.Endpoint) bool { return o.DefaultRoute })
	if i < 0 {
		i = slices.IndexFunc(all, func(o agent.Endpoint) bool { return !t.internal[o.Network] })
	}
	return i >= 0 && all[i].Ifname == e.Ifname
}

// targets returns sample addresses that the container must be able to reach through endpoint e. The samples cover e's
// network and every network that it has been granted access to.
func (t topology) targets(e agent.Endpoint, all []agent.Endpoint, samples map[string][]netip.Addr) (out []check.Target) {
	for _, network := range append([]string{e.Network}, t.grants[e.Network]...) {
		by := map[route][]string{}
		for _, o := range all {
			r := t.route(o.Network, network)
			by[r] = append(by[r], o.Ifname)
		}
		allowed := by[sameNetwork]
		if len(allowed) == 0 {
			allowed = by[granted]
		}
		if len(allowed) == 0 || allowed[0] != e.Ifname {
			continue // Another endpoint of the container leads to this network.
		}
		for _, a := range samples[network] {
			out = append(out, check.Target{What: "network " + network, Addr: a, By: allowed})
		}
	}
	return out
}

// sampleAddresses returns sample destinations for route lookups, keyed by network name. For a named network, it picks
// one address from each prefix. For the default network, it picks addresses from the nodes' subnets, because the
// default prefix also contains other networks.
func sampleAddresses(s *ipam.State) map[string][]netip.Addr {
	samples := map[string][]netip.Addr{}
	c, _ := s.Cluster()
	for _, n := range c.Networks {
		for _, p := range n.Prefixes() {
			samples[n.Name] = append(samples[n.Name], p.Addr())
		}
	}
	delete(samples, ipam.DefaultNetwork)
	for sub := range s.Subnets() {
		if sub.Network == ipam.DefaultNetwork && sub.State == ipam.Held && len(samples[sub.Network]) < 2 { // With two subnets, at least one is remote.
			samples[sub.Network] = append(samples[sub.Network], sub.Prefix.Addr().Next().Next())
		}
	}
	return samples
}

// containerNames maps NAMESPACE/ID to the name that Docker or nerdctl has given the container.
func containerNames(endpoints []agent.Endpoint, f check.Facts) map[string]string {
	names := map[string]string{}
	for _, c := range f.Docker.Containers {
		names[c.Who] = c.Name
	}
	for _, e := range endpoints {
		names[e.Key.String()] = e.Name
	}
	for _, s := range f.Sidecars {
		names[s.Key.String()] = labels.Printable(s.Name)
	}
	return names
}
