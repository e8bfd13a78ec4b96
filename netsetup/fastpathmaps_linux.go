package netsetup

import (
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
)

// fill updates the BPF maps to list the local containers and remote subnets that may use the fast path. The caller must
// hold f.mu, and the BPF programs must be loaded.
func (f *fastPath) fill() error {
	var endpoints []fastpath.Endpoint
	excluded := false // a running endpoint returns to the ordinary path
	for _, ep := range f.table.all() {
		if e, ok := f.entryOf(ep); ok {
			endpoints = append(endpoints, e)
		} else if !ep.leaving && f.path.HasEndpoint(ep.Addr) {
			excluded = true
		}
	}
	removed, err := f.path.SetSubnets(f.subnets())
	err = errors.Join(err, f.path.SetEndpoints(endpoints), f.path.SetDockerPorts(f.dockerPorts()))
	if removed || excluded {
		err = errors.Join(err, f.forgetFlows())
	}
	return err
}

// refill updates the BPF maps after the rules have changed.
func (f *fastPath) refill() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path != nil {
		f.note(f.fill())
	}
}

// refresh updates or deletes an endpoint's entry in the BPF map. publishing lists the ports that the endpoint is about to publish.
func (f *fastPath) refresh(addr netip.Addr, publishing []publish.Port) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == nil || !addr.IsValid() { // a forwarded port has no address while its container does not run
		return nil
	}
	if ep, ok := f.table.byAddress(addr); ok && !ep.leaving {
		f.notePublished(addr, publishing)
		if e, ok := f.entryOf(ep); ok {
			f.note(f.path.PutEndpoint(e)) // without an entry it takes the ordinary path
			return nil
		}
	} else {
		delete(f.published, addr)
	}
	return f.path.DeleteEndpoint(addr)
}

func (f *fastPath) notePublished(addr netip.Addr, ports []publish.Port) {
	if len(ports) == 0 {
		return
	}
	all := f.published[addr]
	for _, p := range ports {
		all = append(all, p.Container)
	}
	slices.Sort(all)
	f.published[addr] = slices.Compact(all)
}

// entryOf returns the BPF map entry for an endpoint, or false if the endpoint cannot use the fast path. In particular,
// the endpoint must be allowed by the source filter and have the BPF program attached.
func (f *fastPath) entryOf(ep endpoint) (e fastpath.Endpoint, ok bool) {
	networks := f.filters.networks.Load()
	admitted := f.filters.guard.admission(ep.HostIndex)
	isAdmitted := admitted.addr == ep.Addr && admitted.mac != nil
	if ep.leaving || !f.filtered[ep.HostIndex] || !isAdmitted {
		return e, false
	}
	if admitted.secondary && !ep.Apart { // The fast path would take it to the other nodes' own addresses in this network.
		return e, false
	}
	isolated := !networks.isLeftover(ep) && f.filters.isolationFault(ep.Addr) == nil
	if !isolated || f.foreignUseOf(ep) != "" {
		return e, false
	}
	f.notePublished(ep.Addr, f.ports.publisher().Ports(ep.Addr))
	e = fastpath.Endpoint{
		Addr: ep.Addr, Index: ep.HostIndex, RouteIndex: ep.HostIndex, MTU: ep.mtu, MAC: admitted.mac, GatewayMAC: hostMACFor(ep.Addr), Published: f.published[ep.Addr],
	}
	if !ep.Routed {
		e.RouteIndex, e.GatewayMAC = f.bridge.ifindex(), f.bridge.hardware()
	}
	if ep.ipv6.reason == "" && ep.mtu >= ipv6MinMTU {
		e.IPv6 = f.v6.rulesPrefix()
	}
	e.Network, ok = fastNetwork(networks, f.filters.isolation.Load().active, ep.Addr)
	return e, ok && e.RouteIndex != 0
}

// subnets returns a BPF map entry for each remote subnet that may use the fast path. Only subnets that this node
// reaches without encryption are considered.
func (f *fastPath) subnets() (all []fastpath.Subnet) {
	wanted, active := f.filters.networks.Load(), f.filters.isolation.Load().active
	blocked := slices.Concat(f.blocked.from, f.blocked.to)
	for _, s := range f.plain {
		uplink, network := f.nextHops[s.Via], wanted.of(s.Prefix.Addr())
		id, ok := fastNetwork(wanted, active, s.Prefix.Addr())
		// The whole subnet must belong to one network, because its map entry has a single network ID. That is not
		// guaranteed in the default network, since a named network's prefix may lie inside the default network's range.
		whole := network.named && network.Prefix.Bits() <= s.Prefix.Bits() ||
			!slices.ContainsFunc(wanted.named(), func(w localNetwork) bool { return w.Prefix.Overlaps(s.Prefix) })
		eligible := ok && whole && uplink.Index != 0
		if !eligible || slices.ContainsFunc(blocked, s.Prefix.Overlaps) {
			continue
		}
		usedByOthers := f.foreign.ofSubnet(s.Prefix, f.bridge.ifindex()) != ""
		losesICMPErrors := s.Router && !f.filters.ingress.admits(s.Via, wanted.prefixesOf(network.Prefix))
		if usedByOthers || losesICMPErrors {
			continue
		}
		all = append(all, fastpath.Subnet{Prefix: s.Prefix, Via: s.Via, Network: id, Index: uplink.Index, MTU: uplink.MTU})
	}
	return all
}

// forgetFlows deletes the conntrack entries of TCP connections that stay within one network and use no NAT. Call it
// when traffic moves from the fast path back to the ordinary path.
//
// The fast path bypasses conntrack, so the entries hold outdated sequence numbers. A firewall would therefore drop the
// next packets as invalid. After the deletion, the kernel creates fresh entries for the open connections.
//
// Entries for connections to this node's Docker addresses are kept. Otherwise NAT would rewrite the source of their
// replies to the container's Stellar address.
func (f *fastPath) forgetFlows() error {
	c, err := nlx.Dial(f.hostNS(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	networks, prefix := f.filters.networks.Load(), f.v6.rulesPrefix()
	dockerHalves := f.docker.state.Load().dockerHalves()
	if prefix.IsValid() {
		c.IncludeIPv6()
	}
	_, err = c.DeleteFlowsIf(func(flow nlx.Flow) bool {
		from, to := networks.of(unmapped(prefix, flow.Src.Addr())), networks.of(unmapped(prefix, flow.Dst.Addr()))
		toHost := flow.Src.Addr() == f.cfg.Gateway || flow.Dst.Addr() == f.cfg.Gateway
		toDocker := slices.ContainsFunc(dockerHalves, func(half netip.Prefix) bool { return half.Contains(flow.Dst.Addr()) })
		translated := flow.ReplySrc != flow.Dst || flow.ReplyDst != flow.Src.Addr()
		withinNetwork := from.Prefix.IsValid() && networks.joins(from.Prefix, to.Prefix)
		return flow.Protocol == unix.IPPROTO_TCP && withinNetwork && !translated && !toHost && !toDocker
	})
	return err
}
