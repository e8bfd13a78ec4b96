package netsetup

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/uplinks"
)

// takeOverRules writes this process's first ruleset, which allows and forbids the same traffic as the previous agent's.
// The settings come from the kernel's sets and from the host, because the cluster's state may not be known yet. So a
// restart or an upgrade interrupts nothing. links lists all interfaces of the host. syncMu is held.
func (n *Network) takeOverRules(c *nlx.Conn, links []nlx.Link) error {
	fs := n.filters
	if fs.rules.Started() {
		return nil
	}
	installed, err := fs.installed()
	if err != nil {
		return err
	}
	node, networks := installed.Node, fs.adoptNetworks(installed.Networks)
	node.Networks, node.OwnDNS, node.ClusterIPv6 = networks.describe(), fs.ownDNS.Load(), loadOrZero(&n.v6.wanted).IsValid()
	node.NodeAddrs = slices.DeleteFunc(node.NodeAddrs, n.cfg.Subnet.Contains)
	node.BridgeInUse = slices.ContainsFunc(links, func(l nlx.Link) bool { return l.Group == linkGroup && l.MasterIndex != 0 })
	node.Lookalikes = findLookalikes(links)
	node.Endpoints = fs.adoptEndpoints(c, installed.Endpoints, networks)
	if node.ForeignLinks, err = findForeignLinks(c, links); err != nil {
		return err
	}
	if err := n.forwarding.describeCurrent(c, &node); err != nil {
		return err
	}
	if node.Docker, err = n.docker.describeCurrent(c, links, installed, networks); err != nil {
		return err
	}
	if err := fs.rules.Start(node); err != nil {
		return fmt.Errorf("nftables table %s: %w", layout.Table, err)
	}
	fs.isolation.Store(&isolation{wanted: defaultOnly(n.cfg), active: networks}) // The new list makes fs.outdated true.
	fs.ingress.active.Store(node.Ingress != nil)
	return nil
}

// updateRules changes the ruleset. If this process has not taken over the previous agent's rules yet, it does that first.
func (n *Network) updateRules(ctx context.Context, change func(*noderules.Node)) error {
	if !n.cfg.Subnet.IsValid() { // Such a host has no rules.
		return nil
	}
	if err := n.checkMode(ctx); err != nil {
		return err
	}
	return n.filters.rules.Update(change)
}

// adoptNetworks returns the networks that the previous agent installed. If SetNetworks has not been called yet, it also
// stores them as the wanted networks.
func (fs *filters) adoptNetworks(installed noderules.Networks) *networkList {
	current := fs.networks.Load()
	r, err := networkListOf(fs.cfg, installed)
	if err != nil {
		fs.log.Warn("cannot adopt the networks of the previous agent", "err", err)
		return defaultOnly(fs.cfg)
	}
	if !fs.networksSet.Load() {
		fs.networks.CompareAndSwap(current, r)
	}
	return r
}

// adoptEndpoints returns the existing endpoints that the source filter must keep allowing after a restart. It takes
// their MAC addresses from the previous agent's filter.
//
// If a named network has no isolation rules, nothing would keep its endpoints out of other networks. They are therefore
// omitted, so that the filter blocks them.
func (fs *filters) adoptEndpoints(c *nlx.Conn, installed map[string]noderules.Endpoint, isolated *networkList) map[string]noderules.Endpoint {
	leftovers := map[string]bool{}
	for _, ep := range fs.table.all() {
		leftovers[ep.HostIfname] = isolated.isLeftover(ep)
	}
	endpoints := describeAdmissions(fs.admissions(c, nil, installed))
	maps.DeleteFunc(endpoints, func(ifname string, _ noderules.Endpoint) bool { return leftovers[ifname] })
	return endpoints
}

// describeCurrent reads the host's interfaces and routes, and uses them to set node.Opened, node.Forwards and
// node.SourceRoutes. The caller must hold syncMu.
func (fw *forwarding) describeCurrent(c *nlx.Conn, node *noderules.Node) error {
	h, err := fw.observeHost(c)
	if err != nil {
		return err
	}
	opened := slices.DeleteFunc(slices.Clone(h.Links), func(l nlx.Link) bool { return l.IPv4[nlx.ConfForwarding] != uplinks.Opened })
	node.Opened = describeOpened(opened, fw.state.ipv6)
	if spec := loadOrZero(&fw.ports.wanted); !spec.Empty() {
		routes, err := c.AllRoutes()
		if err != nil {
			return err
		}
		node.Forwards = noderules.Forwards{Spec: spec, Host: fw.ports.observe(c, h, routes, spec)}
	}
	if fw.v6.rulesPrefix().IsValid() {
		h6, _, err := fw.observeHost6(c)
		if err != nil {
			return err
		}
		fw.state.sourceRoutes6 = h6.SourceRoutes(fw.withoutTunnel(h6.uplinks))
	}
	node.SourceRoutes = slices.Concat(h.SourceRoutes(fw.withoutTunnel(h.uplinks)), fw.state.sourceRoutes6)
	return nil
}

// describeCurrent returns the Docker bridges and leases for this process's first ruleset. It reads them from the host's
// current links. A bridge is included only if the installed rules already cover it, so that a restart allows no new
// traffic. The result is nil if no rules for Docker are installed.
func (d *dockerBridges) describeCurrent(c *nlx.Conn, links []nlx.Link, installed noderules.Installed, networks *networkList) (*noderules.Docker, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.translated = map[netip.Addr]netip.Addr{}
	if installed.Docker == nil {
		return nil, nil
	}
	addrs, err := c.Addrs()
	if err != nil {
		return nil, err
	}
	d.translated = installed.DockerAddrs
	d.custom = installed.Docker.CustomBridges
	docker := observeDocker(links, addrs, networks, d.custom).describe(networks, d.forwarding.uplinkNames())
	docker.NoGuests = installed.Docker.NoGuests
	docker.Bridges = slices.DeleteFunc(docker.Bridges, func(b noderules.DockerBridge) bool { return !slices.Contains(installed.DockerBridges, b.Name) })
	return docker, nil
}
