package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// Docker gives a container a route to its network's prefix, and at most one default route. The container may also need
// to reach the network's other prefixes, and the networks that a grant allows. Stellar puts those routes in table 998,
// because Docker refuses to assign an address that the main table already routes. The container gets these rules:
//
//	32000: from ADDR lookup 1000+IFINDEX   see dockerReplyRoutes
//	32001: lookup main suppress_prefixlength 1
//	32003: from ADDR lookup main
//	32004: lookup 998
//
// ADDR is the Docker address of the link that carries the default route. Rule 32003 lets replies from ADDR use that
// default route. Without the rule, table 998 could send them through another link.
const (
	dockerRouteTable    = ownTable - 1
	dockerReplyPriority = ownRulePriority + 1
)

var dockerRouteRules = []nlx.PolicyRule{ownTableRules[0], {Priority: dockerReplyPriority + 1, Protocol: protocol, Lookup: true, Table: dockerRouteTable}}

// attachDocker turns the container's existing Docker link into an endpoint. It records the lease in the host-side
// interface's alias. syncDocker then reads the alias and sets up the host's rules and routes.
func (n *Network) attachDocker(ctx context.Context, spec Spec, t *Timing) (Endpoint, error) {
	network, err := n.links.placementOf(spec.Addr)
	if err != nil {
		return Endpoint{}, err
	}
	b, ok := n.docker.state.Load().bridge(spec.Owner.Interface)
	bridgeInNetwork := ok && b.network.Subnet == network.Subnet
	hasNamespace := spec.NS != nil && spec.NS.file != nil
	if !bridgeInNetwork || !hasNamespace {
		return Endpoint{}, fmt.Errorf("%w: the bridge %s is no part of the network of %s", ErrNoDockerInterface, spec.Owner.Interface, spec.Addr)
	}
	if leases, _ := dockerstate.Halves(network.Subnet); !leases.Contains(spec.Addr) {
		return Endpoint{}, fmt.Errorf("%w: address %s is outside %s, and Docker has the rest of this node's subnet", ErrInvalid, spec.Addr, leases)
	}
	guest, err := nlx.Dial(netns.NsHandle(spec.NS.file.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return Endpoint{}, err
	}
	defer guest.Close()
	var ep Endpoint
	err = n.withConn(func(host *nlx.Conn) error {
		link, err := findDockerLink(host, guest, spec.NS, b)
		if err != nil {
			return err
		}
		alias, err := encodeDockerAlias(mark{owner: spec.Owner, addr: spec.Addr, node: n.cfg.Node.Short(), named: true}, link.addr, link.side)
		if err != nil {
			return err
		}
		t.Adopted = link.host.Alias == alias
		if !t.Adopted {
			if err := errors.Join(n.docker.clearAliases(host, spec.Owner), nlx.Sequence(setAlias(host, link.host.Index, alias))); err != nil {
				return err
			}
		}
		link.host.Alias = alias
		port, _ := dockerPortOf(link.host)
		ep = port.Endpoint
		ep.Ifname, ep.MAC, ep.NSID = link.guest.Name, link.guest.HardwareAddr, spec.NS.id
		return link.syncRouting(guest, n.filters.networks.Load(), b, spec)
	})
	if err == nil && (!t.Adopted || !n.docker.translates(ep)) {
		err = n.syncDocker(ctx)
	}
	// The sync may have ended a mapping of the lease, or of the Docker address that this container has taken over.
	n.links.flushStale(n.table.staleWhere(func(a netip.Addr, s *staleAddr) bool {
		return s.translated && (a == spec.Addr || s.dockerAddr == ep.DockerAddr)
	}))
	return ep, err
}

// dockerLink is the veth pair that Docker has created for a container.
type dockerLink struct {
	host, guest nlx.Link
	addr        netip.Addr
	side        bool // see dockerPort
}

// findDockerLink returns the namespace's link to a bridge, or ErrNoDockerInterface.
func findDockerLink(host, guest *nlx.Conn, ns *Namespace, b dockerBridge) (dockerLink, error) {
	addrs, addrErr := guest.Addrs()
	routes, routeErr := guest.Routes()
	id, err := host.GetNetNsIdByFd(int(ns.file.Fd()))
	if err := errors.Join(addrErr, routeErr, err); err != nil {
		return dockerLink{}, err
	}
	_, half := dockerstate.Halves(b.network.Subnet)
	side := !slices.ContainsFunc(routes, func(r nlx.Route) bool { return r.Default() && r.Via == b.gateway() })
	for _, a := range addrs {
		if !half.Contains(a.Prefix.Addr()) {
			continue
		}
		link := dockerLink{addr: a.Prefix.Addr(), side: side}
		if link.guest, err = guest.LinkByIndex(a.Index); err == nil && link.guest.ParentIndex > 0 {
			link.host, err = host.LinkByIndex(link.guest.ParentIndex)
		}
		if ignoreErrno(err, unix.ENODEV) != nil {
			return dockerLink{}, err
		}
		if link.guest.Up() && link.host.MasterIndex == b.index && link.host.NetNsID == id {
			return link, nil
		}
	}
	return dockerLink{}, fmt.Errorf("%w in %s", ErrNoDockerInterface, half)
}

// syncRouting updates the container's routes and routing rules for this link.
//
// In a multihomed container, a reply must leave through the link on which the request arrived. Only the link with the
// default route needs extra rules for that. On the other links, the host masquerades clients from other networks. Their
// requests appear to come from the bridge's gateway, so the replies already take the right link.
func (l dockerLink) syncRouting(guest *nlx.Conn, networks *networkList, b dockerBridge, spec Spec) error {
	var replies []containerRoute
	keepsReplies := spec.Multihomed && !l.side
	if keepsReplies {
		replies = dockerReplyRoutes(networks, b, l.guest.Index)
	}
	return errors.Join(
		syncDockerReplyRule(guest, l.addr, keepsReplies),
		syncDockerRoutes(guest, l.guest.Index, slices.Concat(dockerRoutes(networks, b, spec, l.side), replies)),
		syncSourceRule(guest, l.addr, l.guest.Index, len(replies) > 0))
}

// dockerReplyRoutes returns the routes that send a container's replies back through bridge b.
//
// Suppose that a grant lets network A connect to b's network, and the container is in both networks. Without these
// routes, it would answer clients in A through its link to A, and the replies would be dropped as spoofed. Prefixes
// that overlap b's network get no route, so that Docker's other routes still apply.
func dockerReplyRoutes(networks *networkList, b dockerBridge, index int) (routes []containerRoute) {
	for _, g := range networks.grants {
		r := containerRoute{dst: g.From, via: b.gateway(), table: sourceTable(index)}
		if g.To == b.network.Prefix && !g.From.Overlaps(g.To) && !slices.Contains(routes, r) {
			routes = append(routes, r)
		}
	}
	return routes
}

// dockerRoutes returns the routes that a container on bridge b needs in addition to Docker's. They lead to the
// network's other prefixes, and to the networks that a grant allows. A container needs none if this is its only
// endpoint and its default route leads to b.
func dockerRoutes(networks *networkList, b dockerBridge, spec Spec, side bool) (routes []containerRoute) {
	add := func(metric int, dst netip.Prefix) {
		if dst != b.network.Prefix && !slices.ContainsFunc(routes, func(r containerRoute) bool { return r.dst == dst }) {
			routes = append(routes, containerRoute{dst, b.gateway(), uint32(metric + spec.Position), dockerRouteTable})
		}
	}
	if !side && !spec.Multihomed {
		return nil
	}
	for _, p := range networks.prefixesOf(b.network.Prefix) {
		add(gatewayMetric, p)
	}
	for _, g := range networks.grants {
		if g.From == b.network.Prefix {
			add(outboundMetric, g.To)
		}
	}
	return routes
}

// syncDockerRoutes replaces a link's routes in dockerRouteTable and in its source table with want.
func syncDockerRoutes(guest *nlx.Conn, index int, want []containerRoute) error {
	have, err := routesOf(guest, unix.AF_INET, index)
	if err != nil {
		return err
	}
	var requests []nlx.Request
	for _, r := range have {
		if (r.table == dockerRouteTable || r.table == sourceTable(index)) && !slices.Contains(want, r) {
			requests = append(requests, deleteRoute(guest, r.ipv4(index)))
		}
	}
	for _, r := range want {
		if !slices.Contains(have, r) {
			requests = append(requests, nlx.Request{Op: "add route " + r.dst.String(), Send: func() error { return guest.RouteAppend(r.ipv4(index)) }})
		}
	}
	if err := nlx.Sequence(requests...); err != nil || len(want) == 0 {
		return err
	}
	return addPolicyRules(guest, dockerRouteRules)
}

// syncDockerReplyRule adds or deletes the container's routing rule "from addr lookup main". The rule makes replies from
// addr bypass dockerRouteTable, which could send them through another link.
func syncDockerReplyRule(guest *nlx.Conn, addr netip.Addr, needed bool) error {
	rule := nlx.PolicyRule{Priority: dockerReplyPriority, Protocol: protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, Src: single(addr)}
	have, err := policyRules(guest, unix.AF_INET)
	switch {
	case err != nil || slices.Contains(have, rule) == needed:
		return err
	case needed:
		return guest.PolicyRuleAdd(rule)
	}
	return ignoreErrno(guest.PolicyRuleDel(rule), unix.ENOENT)
}

// translates reports whether the rules translate the endpoint's lease to its Docker address.
func (d *dockerBridges) translates(ep Endpoint) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.translated[ep.Addr] == ep.DockerAddr
}

// clearAliases removes the alias that marks a link as the owner's endpoint. The link stays, because it belongs to Docker.
func (d *dockerBridges) clearAliases(c *nlx.Conn, o ipam.Owner) error {
	known, ok := d.state.Load().port(o)
	if !ok {
		return nil
	}
	l, err := c.LinkByIndex(known.HostIndex)
	if p, ok := dockerPortOf(l); err == nil && ok && p.Owner == o {
		err = nlx.Sequence(setAlias(c, l.Index, ""))
	}
	return ignoreErrno(err, unix.ENODEV)
}

// detachDocker detaches an endpoint on a Docker bridge. It clears the link's alias, so that syncDocker removes the NAT
// mapping and the route for the container's Stellar address. The link stays, because it belongs to Docker.
func (n *Network) detachDocker(ctx context.Context, o ipam.Owner) error {
	if err := n.withConn(func(c *nlx.Conn) error { return n.docker.clearAliases(c, o) }); err != nil {
		return err
	}
	err := n.syncDocker(ctx)
	// Docker gives its address to the very next container, so this flush does not wait for Run.
	n.links.flushStale(n.table.staleWhere(func(_ netip.Addr, s *staleAddr) bool { return s.dockerAddr.IsValid() }))
	return err
}

// dockerEndpoints returns the endpoints on Docker's bridges among the host's links.
func dockerEndpoints(links []nlx.Link) (all []Endpoint) {
	for _, l := range links {
		if p, ok := dockerPortOf(l); ok {
			all = append(all, p.Endpoint)
		}
	}
	return all
}
