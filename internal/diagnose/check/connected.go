package check

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// ConnectedContainer holds the facts about a container in a connected Docker network.
type ConnectedContainer struct {
	Name    string     // Docker's name of the container
	Address netip.Addr // the container's address in the Docker network
	// HadInterfaceAtStart is true if the Stellar interface is known to have existed when the container's program started.
	HadInterfaceAtStart bool

	// LacksTranslation is true if the container's nftables table for address translation is missing. That table
	// translates between the container's Stellar address and its Docker address.
	LacksTranslation bool
	// FirewallBlocks is true if the container's own firewall allows packets to Docker's subnet but drops packets to the
	// Stellar network.
	FirewallBlocks bool
}

// The connected check reports problems inside a container that cut it off from other machines. It applies to connected
// Docker networks, in which a container keeps its Docker interface and gets a second one from Stellar.
//
// It returns true if the cause is the container's own firewall or routes. `stellar endpoint repair` cannot fix those.
func (j *judgement) connected(in Inside) (ownCause bool) {
	c := in.Connected
	if !c.Address.IsValid() {
		return false
	}
	// A missing module has its own finding, and repairing the endpoint would not help.
	lacksModule := slices.ContainsFunc(j.f.Machine.Missing, func(m feature.Missing) bool { return m.Feature == feature.Socket })
	if c.LacksTranslation && !lacksModule {
		j.warn(cause.ContainerFilter, in.Who,
			fmt.Sprintf("other machines do not reach servers in %s that listen only on %s: its nftables table `ip %s` is missing", c.Name, c.Address, layout.LinkTable(in.Ifname)),
			cause.FixEndpoint(in.Who))
	}
	if !c.FirewallBlocks && !in.routesPastInterface() {
		return false
	}
	fix := j.commandFor("a VPN container reads its local subnets only at its start, so restart it, and then any container that shares its network: docker restart", c.Name)
	if c.HadInterfaceAtStart {
		fix = "add the network's subnet to the local subnets in the container's VPN or firewall settings; this shows the subnet: stellar network inspect " + in.Network
	}
	j.error(cause.ContainerFilter, in.Who, fmt.Sprintf("the firewall or VPN inside %s blocks its connections to other machines in network %s", c.Name, in.Network), fix)
	return true
}

// routesPastInterface reports whether the container bypasses its Stellar interface. This means that the route to the
// Stellar network exists, but the kernel still chooses another interface.
func (in Inside) routesPastInterface() bool {
	hasRoute := slices.ContainsFunc(in.Tables, func(r nlx.TableRoute) bool {
		toOwnNetwork := !r.Default() && r.Dst.Contains(in.Address)
		return toOwnNetwork && r.Index == in.Own.Index && r.Via.IsValid()
	})
	diverted := in.Way != nil && in.Way.Err == nil && in.Way.Index != in.Own.Index
	return hasRoute && diverted
}
