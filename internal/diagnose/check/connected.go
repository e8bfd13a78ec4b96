package check

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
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

// connectedFindings reports what cuts a container off from other machines in a connected Docker network, where the
// container keeps its Docker interface and gets a second one from Stellar. remote is an address in that network.
func (f *Facts) connectedFindings(in ContainerInterface, remote netip.Addr) (found []api.CheckFinding) {
	c := in.Connected
	if !c.Address.IsValid() {
		return nil
	}
	// A missing module has its own finding, and repairing the endpoint would not help.
	lacksModule := slices.ContainsFunc(f.Machine.Missing, func(m feature.Missing) bool { return m.Feature == feature.Socket })
	if c.LacksTranslation && !lacksModule {
		message := fmt.Sprintf("other machines do not reach servers in %s that listen only on %s: "+
			"its nftables table `ip %s` is missing", c.Name, c.Address, layout.LinkTable(in.Ifname))
		fix := cause.Fix{Text: cause.FixEndpoint(in.Who)}
		found = append(found, newFinding(cause.Warning, cause.ContainerFilter, in.Who, message, fix))
	}
	route := in.IPv4.RouteTo(remote)
	isDiverted := route.Usable() && route.Dev != in.Ifname && in.hasRouteToNetwork()
	if !isDiverted && !c.FirewallBlocks {
		return found
	}
	fix := cause.Fix{Text: restartVPN + " " + c.Name}
	if c.HadInterfaceAtStart {
		fix.Text = "add the network's subnet to the local subnets in the container's VPN or firewall settings; " +
			"this shows the subnet: stellar network inspect " + in.Network
	}
	message := fmt.Sprintf("the firewall or VPN inside %s blocks its connections to other machines in network %s", c.Name, in.Network)
	return append(found, newFinding(cause.Error, cause.ContainerFilter, in.Who, message, fix))
}

// restartVPN is followed by the names of containers.
const restartVPN = "a VPN container reads its local subnets only at its start, so restart it, " +
	"and then any container that shares its network: docker restart"

// hasRouteToNetwork reports whether any routing table of the container has Stellar's route to its network.
func (in ContainerInterface) hasRouteToNetwork() bool {
	return slices.ContainsFunc(in.IPv4.Tables, func(r nlx.TableRoute) bool {
		toOwnNetwork := !r.Default() && r.Dst.Contains(in.Address)
		return toOwnNetwork && in.IPv4.LinkName(r.Index) == in.Ifname && r.Via.IsValid()
	})
}
