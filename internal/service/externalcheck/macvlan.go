package externalcheck

import (
	"context"
	"fmt"
	"net/netip"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

// ExplainMacvlan returns a finding if a LAN address that does not answer ARP belongs to a Docker container of this node, and
// the zero finding otherwise. Such a container is in a macvlan or ipvlan network, which the kernel separates from the host.
//
// The finding's message continues a sentence whose subject is the address. Its fix makes the container a member of the
// given Stellar network.
func ExplainMacvlan(ctx context.Context, d *directory.Directory, node string, silent netip.Addr, network string) cause.Finding {
	containers := d.DockerContainersAt(ctx, silent)
	if len(containers) == 0 {
		return cause.Finding{}
	}
	name := containers[0].Name
	return cause.Finding{
		Code: cause.Macvlan, Subject: name,
		Message: fmt.Sprintf("belongs to the container %s in a macvlan or ipvlan network of node %s, and a host cannot reach its own containers in such a network", name, node),
		Mend:    joinFix(d, name, network),
	}
}

// joinFix returns the fix that adds a Docker container of this node to a Stellar network.
func joinFix(d *directory.Directory, container, network string) string {
	dockerName, isInDocker := d.DockerNetworkOf(network)
	if !isInDocker && network == ipam.DefaultNetwork { // Docker has no network of that name.
		return "add " + container + " to a bridge network too, and use its address or its name in that network"
	}
	fix := fmt.Sprintf("docker network connect %s %s", shellescape.Quote(dockerName), shellescape.Quote(container))
	if !isInDocker {
		fix = "stellar docker connect " + network + " && " + fix
	}
	return fmt.Sprintf("%s; then use the name %s in place of the address; this opens all ports of %[2]s to all members of network %s; "+
		"add the network to the compose file too, so that a recreated container keeps it", fix, container, network)
}
