package endpoints

import (
	"context"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// DockerAdvice implements admin.Parts.DockerAdvice.
func (b *Backend) DockerAdvice(ctx context.Context, node ipam.Node, leases []ipam.Lease) (advice string, others int) {
	ofDocker := slices.DeleteFunc(slices.Clone(leases), func(l ipam.Lease) bool {
		return l.Owner.Kind != ipam.OwnerContainer || dockerstate.PlainNamespace(l.Owner.Namespace) != dockerstate.Namespace
	})
	others = len(leases) - len(ofDocker)
	if len(ofDocker) == 0 {
		return "", others
	}
	networks, err := b.dockerNetworksOf(ctx, node)
	if err != nil {
		return "`stellar docker revert` disconnects Docker's networks, and restarts only the containers of managed networks", others
	}
	return dockerAdvice(ofDocker, networks), others
}

// dockerNetworksOf lists the Docker networks of any node.
func (b *Backend) dockerNetworksOf(ctx context.Context, node ipam.Node) ([]api.DockerNetwork, error) {
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	if node.ID == b.ID {
		return b.LocalDockerNetworks(ctx)
	}
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	remote, err := p.Relay(ctx, node.ID, node.Address)
	if err != nil {
		return nil, err
	}
	return remote.ListDocker(ctx, "")
}

// dockerAdvice names the commands that release the leases of a node's Docker containers, given its Docker networks.
func dockerAdvice(leases []ipam.Lease, networks []api.DockerNetwork) string {
	var connected, labelled []string
	hasManaged := false
	for _, l := range leases {
		carriers := slices.DeleteFunc(slices.Clone(networks), func(n api.DockerNetwork) bool { return n.Network != l.Subnet.Network })
		if len(carriers) == 0 {
			labelled = append(labelled, shellescape.Quote(dockerstate.ShortID(l.Owner.ID)))
		}
		for _, n := range carriers {
			if n.State == api.DockerConnected {
				connected = append(connected, shellescape.Quote(n.Name))
			} else {
				hasManaged = true
			}
		}
	}
	var steps []string
	switch {
	case hasManaged: // The command also disconnects the connected networks.
		steps = append(steps, "`stellar docker revert` returns the networks to Docker, and restarts the containers of managed networks")
	case len(connected) > 0:
		steps = append(steps, "`stellar docker disconnect "+joinDistinct(connected)+"` releases the addresses, and restarts no container")
	}
	if len(labelled) > 0 {
		steps = append(steps, "`docker stop "+joinDistinct(labelled)+"` stops the containers that have Stellar's label")
	}
	return strings.Join(steps, "; ")
}

func joinDistinct(words []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(words))), " ")
}
