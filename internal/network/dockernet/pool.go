package dockernet

import (
	"errors"
	"net/netip"
	"os/exec"
	"slices"

	"go4.org/netipx"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/ipam"
)

// builtinPool is the pool from which dockerd picks subnets first, unless default-address-pools is configured.
var builtinPool = addressPool{"172.16.0.0/12", 16}

// maxFreeSubnets limits how many of a pool's free subnets are compared with the firewall. It covers all of builtinPool.
const maxFreeSubnets = 16

// firstPool returns the pool from which dockerd picks the subnet of a new network.
func (h host) firstPool() addressPool {
	if len(h.info.DefaultAddressPools) > 0 {
		return h.info.DefaultAddressPools[0]
	}
	return builtinPool
}

func (p addressPool) prefix() netip.Prefix {
	prefix, _ := netip.ParsePrefix(p.Base) // dockerd validates its pools.
	return prefix.Masked()
}

// freeSubnets returns the first subnets of Docker's pool that no Docker network, no route and no Stellar network uses.
func (h host) freeSubnets(c Cluster) (free []netip.Prefix) {
	pool := h.firstPool()
	var used []netip.Prefix
	for _, n := range h.networks {
		used = append(used, n.subnet())
	}
	for _, n := range c.Networks {
		used = append(used, n.Prefix)
	}
	for _, route := range h.routes {
		if route.Bits() >= pool.prefix().Bits() { // A wider route, such as a VPN's default route, reserves nothing.
			used = append(used, route)
		}
	}
	subnet := netip.PrefixFrom(pool.prefix().Addr(), pool.Size)
	for pool.prefix().Overlaps(subnet) && len(free) < maxFreeSubnets {
		if !slices.ContainsFunc(used, subnet.Overlaps) {
			free = append(free, subnet)
		}
		subnet = netip.PrefixFrom(netipx.PrefixLastIP(subnet).Next(), pool.Size)
	}
	return free
}

// firewallObstacle names a firewall rule that would apply to a new plain network, but not to a managed network. Such a
// rule names Docker's pool, or a free subnet of it. A free subnet may be the one that the project had until
// `docker compose down`, and that Docker gives it again.
func firewallObstacle(h host, c Cluster, name string, s StellarNetwork) string {
	// Without the program nft, the rules of iptables are still read, and the user can have written no others.
	if h.firewallErr != nil && !errors.Is(h.firewallErr, exec.ErrNotFound) {
		return "the agent cannot read the host's firewall: " + h.firewallErr.Error()
	}
	managed := defaultNetwork(name).managedFor(s)
	ofPool := renumbering(network{}, managed, h)
	// A dry run does not know the addresses of a project's network. So the real run too assumes the cluster's whole range.
	if s.Project != "" || s.Prefix == unassigned {
		ofPool.New.Subnet, ofPool.New.Gateway = c.Networks[ipam.DefaultNetwork].Prefix, netip.Addr{}
	}
	changes := []firewall.Renumbering{ofPool}
	for _, subnet := range h.freeSubnets(c) {
		ofSubnet := ofPool
		ofSubnet.Old.Subnet, ofSubnet.OldIsShared = subnet, false
		changes = append(changes, ofSubnet)
	}
	for _, change := range changes {
		if rules := h.firewall.Outdated([]firewall.Renumbering{change}); len(rules) > 0 {
			return "the firewall rule " + rules[0].Description + " is written for Docker's addresses"
		}
	}
	return ""
}
