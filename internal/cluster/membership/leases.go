package membership

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// Leases are this node's, as the agent sees them: an owner that has an address keeps it
// whatever happens, a new one gets none while the node is barred.
type Leases struct {
	Holders
	barred func() error
}

// Holders hand out the addresses of this node, in all networks.
type Holders interface {
	Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error)
	Release(ctx context.Context, o ipam.Owner) error
	Attached(o ipam.Owner, attached bool)
	Lookup(o ipam.Owner) (holder.Lease, bool)
	All() []holder.Lease
}

// Leases returns the agent's view of the holders' leases.
func (n *Member) Leases(h Holders) Leases {
	return Leases{h, n.Barred}
}

// All implements agent.Leases. Clients' are no concern of the agent's.
func (g Leases) All() []holder.Lease {
	return slices.DeleteFunc(g.Holders.All(), func(l holder.Lease) bool { return l.Owner.Kind == ipam.OwnerClient })
}

// Bind implements agent.Leases.
func (g Leases) Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error) {
	if _, has := g.Lookup(r.Owner); !has {
		if err := g.barred(); err != nil {
			return holder.Lease{}, fmt.Errorf("no new address: %w", err)
		}
	}
	return g.Holders.Bind(ctx, r)
}
