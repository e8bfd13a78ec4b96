package agent

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// nameservers returns the DNS servers of a container in a connected Docker network. These are Docker's resolver, and
// the servers to which `dns` makes it forward.
//
// The result is empty if the container may query the node's DNS server directly. A container with the label
// stellar.io/network may have Stellar's resolv.conf, and a file that the user has mounted may name any server.
func (c *container) nameservers() []netip.Addr {
	docker := c.choice.Docker
	isConnected := slices.ContainsFunc(c.dockerLinks, func(l DockerLink) bool { return l.Connected })
	if !isConnected || !docker.ResolvConf {
		return nil
	}
	isRequested := func(r *record) bool { return r.config == nil || r.config.Source != sourceDocker }
	if slices.ContainsFunc(c.current(), isRequested) {
		return nil
	}
	servers := []netip.Addr{dockerstate.EmbeddedResolver}
	for _, text := range docker.Servers {
		if addr, err := netip.ParseAddr(text); err == nil {
			servers = append(servers, addr.Unmap())
		}
	}
	return servers
}
