package nerdctl

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/compose"
)

// planNetwork fills in the Stellar network n from its definition c in the compose file. The project creates this
// Stellar network instead of a nerdctl network.
func planNetwork(n *compose.Network, c compose.NetworkConfig) {
	if c.Driver == "macvlan" || c.Driver == "ipvlan" {
		// nerdctl cannot provide this network either, because it rejects a subnet in which the host has an address.
		n.Fail("driver %s puts containers into a LAN, which Stellar's networks cannot; pass --engine docker, or name a CNI network of your own in network_mode", c.Driver)
		return
	}
	readPools(n, c.IPAM.Config)
	ignoreOptions(n, c)
}

// derivedIPv6 explains to the user why IPv6 addresses in a compose file are ignored.
const derivedIPv6 = "Stellar derives each IPv6 address from the IPv4 address and the cluster's prefix"

// readPools applies the first IPv4 pool of the ipam section to n, and warns about the other pools.
func readPools(n *compose.Network, pools []compose.Pool) {
	for _, pool := range pools {
		subnet, err := netip.ParsePrefix(pool.Subnet)
		switch {
		case pool.Subnet == "":
			n.Ignore("an ipam config without a subnet")
		case err != nil:
			n.Fail("subnet %q is not a prefix such as 10.5.0.0/24", pool.Subnet)
		case !subnet.Addr().Is4():
			n.Ignore("the IPv6 subnet %s: %s", subnet, derivedIPv6)
		case n.Subnet.IsValid():
			n.Ignore("the second subnet %s", subnet)
		default:
			n.Subnet = subnet.Masked()
			readPool(n, pool)
		}
	}
}

func readPool(n *compose.Network, pool compose.Pool) {
	if pool.Gateway != "" {
		gateway, err := netip.ParseAddr(pool.Gateway)
		n.Gateway = gateway
		if err != nil || !n.Subnet.Contains(gateway) {
			n.Fail("gateway %q is not an address in %s", pool.Gateway, n.Subnet)
		}
	}
	if pool.IPRange != "" {
		r, err := netip.ParsePrefix(pool.IPRange)
		n.IPRange = r.Masked()
		if err != nil || !n.Subnet.Contains(r.Addr()) || r.Bits() < n.Subnet.Bits() {
			n.Fail("ip_range %q is not a prefix in %s", pool.IPRange, n.Subnet)
		}
	}
	if len(pool.AuxAddresses) > 0 {
		n.Ignore("aux_addresses")
	}
}

func ignoreOptions(n *compose.Network, c compose.NetworkConfig) {
	if c.Driver != "" && c.Driver != "bridge" {
		n.Ignore("driver %s", c.Driver)
	}
	if len(c.DriverOpts) > 0 {
		n.Ignore("driver_opts %s", keys(c.DriverOpts))
	}
	if c.EnableIPv4 != nil && !*c.EnableIPv4 {
		n.Ignore("enable_ipv4: false")
	}
	if c.IPAM.Driver != "" && c.IPAM.Driver != "default" {
		n.Ignore("ipam driver %s", c.IPAM.Driver)
	}
	if len(c.IPAM.Options) > 0 {
		n.Ignore("ipam options %s", keys(c.IPAM.Options))
	}
	if len(c.Labels) > 0 {
		n.Ignore("labels %s", keys(c.Labels))
	}
}

func keys(m map[string]string) string { return strings.Join(slices.Sorted(maps.Keys(m)), ", ") }

// warnIPv6Off warns about each network that has enable_ipv6 while IPv6 is off in the cluster.
func (c *Compose) warnIPv6Off(ctx context.Context, networks []compose.Network) {
	networks = slices.DeleteFunc(slices.Clone(networks), func(n compose.Network) bool { return !n.IPv6 })
	if len(networks) == 0 {
		return
	}
	status, err := c.env.Status(ctx)
	if err != nil || status.IPv6Prefix.IsValid() { // The next call to the agent reports any error.
		return
	}
	for _, n := range networks {
		c.env.Warn("network %s: enable_ipv6 has no effect while IPv6 is off; turn it on with `stellar cluster set ipv6=on`", n.Key)
	}
}
