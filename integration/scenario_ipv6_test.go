package integration

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	scenarioPrefix    = "fd00:5ce::/96"
	routerAddressIPv6 = "2001:db8::254"
)

// ipv6Of returns a container's IPv6 address: the cluster's prefix, followed by the IPv4 address.
func ipv6Of(ipv4 netip.Addr) netip.Addr {
	b := netip.MustParsePrefix(scenarioPrefix).Addr().As16()
	copy(b[12:], ipv4.AsSlice())
	return netip.AddrFrom16(b)
}

func sitePrefix(site int) string { return fmt.Sprintf("2001:db8:%d::/48", site+1) }

// switchAddress returns an address on one of a site's switches. Number 1 is the router's.
func switchAddress(site, index, number int) string {
	return fmt.Sprintf("2001:db8:%d:%d::%d", site+1, index, number)
}

func secondAddressIPv6(node int) string { return fmt.Sprintf("fd07:%d::1", node) }

// switchIndex returns the index of a node's switch in its site.
func (c *scenarioCluster) switchIndex(w *scenario.World, node int) int {
	return node % max(1, len(c.sites[w.Nodes[node].Site].switches))
}

// globalAddress returns a node's IPv6 address. It changes only with the node's site.
func (c *scenarioCluster) globalAddress(w *scenario.World, node int) string {
	return switchAddress(w.Nodes[node].Site, c.switchIndex(w, node), node+2)
}

// connectRouterIPv6 gives a site's router its IPv6 addresses, if the site has IPv6.
func (c *scenarioCluster) connectRouterIPv6(index int) {
	switches := c.sites[index].switches
	if !c.world.Sites[index].IPv6 || len(switches) == 0 {
		return
	}
	router := switches[0].router
	router.Run(c.t, "sysctl", "-qw", "net.ipv6.conf.all.forwarding=1")
	c.internet.connectIPv6(router, "wan", switches[0].port, switchAddress(index, 9, 1), sitePrefix(index))
	for i, s := range switches {
		router.Run(c.t, "ip", "address", "replace", switchAddress(index, i, 1)+"/64", "dev", s.bridge, "nodad")
	}
}

// connectHostIPv6 gives a node's first link its IPv6 address, if its site has IPv6.
func (c *scenarioCluster) connectHostIPv6(w *scenario.World, node int) {
	m, site, address := c.nodes[node], w.Nodes[node].Site, c.globalAddress(w, node)
	switch {
	case !w.Sites[site].IPv6:
	case w.Kind(node) == scenario.Public:
		c.internet.connectIPv6(m.host, "eth0", m.port, address, sitePrefix(site))
	default:
		m.host.Run(c.t, "sh", "-ec", fmt.Sprintf("ip address add %s/64 dev eth0 nodad; ip -6 route add default via %s", address, switchAddress(site, c.switchIndex(w, node), 1)))
	}
}

// switchIPv6 types the commands of docs/networks.md.
func (c *scenarioCluster) switchIPv6(server *scenarioNode, on bool) {
	timeout := "--timeout=" + wait.Timeout.String()
	if on {
		server.cli("cluster", "set", "ipv6-prefix="+scenarioPrefix, "--yes", timeout)
	}
	server.cli("cluster", "set", map[bool]string{true: "ipv6=on", false: "ipv6=off"}[on], "--yes", timeout)
}

// addressesIPv6 expects an IPv6 address for each IPv4 address of a container while IPv6 is on, and
// otherwise none.
func (c *scenarioCluster) addressesIPv6() (out []expectation) {
	w := c.world
	for i, container := range w.Containers {
		if !w.On(container.Node) || w.IsExternal(i) {
			continue
		}
		found := c.containers[i]
		onManagedBridge := container.Client == scenario.DockerBridge && !w.InConnectedNetworks(i)
		var want []netip.Addr
		for _, address := range found.addresses {
			if w.IPv6 && !onManagedBridge {
				want = append(want, ipv6Of(address))
			}
		}
		slices.SortFunc(want, netip.Addr.Compare)
		out = append(out, expectation{text: "IPv6 addresses of " + container.Name, probe: func() error {
			got, err := found.netns.addresses(netip.Addr.Is6)
			slices.SortFunc(got, netip.Addr.Compare)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("got %v, want %v", got, want)
			}
			return err
		}})
	}
	return out
}
