package endpoints

import (
	"context"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// ReleaseAdvice is DockerAdvice together with the commands that remove the node's external services.
func (b *Backend) ReleaseAdvice(ctx context.Context, node ipam.Node, leases []ipam.Lease) (advice string, others int) {
	advice, others = b.DockerAdvice(ctx, node, leases)
	var names []string
	for _, l := range leases {
		if external.IsOwner(l.Owner) {
			names = append(names, l.Owner.ID)
		}
	}
	if len(names) == 0 {
		return advice, others
	}
	if advice != "" {
		advice += "; "
	}
	return advice + "`" + external.RemoveCommand(names...) + "` removes the external services", others - len(names)
}
