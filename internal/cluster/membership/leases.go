package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// Leases are this node's, as the agent sees them: an owner that has an address keeps it
// whatever happens, a new one gets none while the node is barred.
type Leases struct {
	Holders
	barred func() error
	forget func(netip.Addr)
}

// Holders hand out the addresses of this node, in all networks.
type Holders interface {
	Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error)
	Release(ctx context.Context, o ipam.Owner) error
	Attached(o ipam.Owner, attached bool)
	Lookup(o ipam.Owner) (holder.Lease, bool)
	All() []holder.Lease
}

// Leases returns those that h has. forget has the kernel forget an address.
func (n *Member) Leases(h Holders, forget func(netip.Addr)) Leases {
	return Leases{h, n.Barred, forget}
}

// All implements agent.Leases. Clients' are no concern of the agent's.
func (g Leases) All() []holder.Lease {
	return slices.DeleteFunc(g.Holders.All(), func(l holder.Lease) bool { return l.Owner.Kind == ipam.OwnerClient })
}

// Release implements agent.Leases. Who gets the address next, which may be soon where
// few are left, inherits no connection.
func (g Leases) Release(ctx context.Context, o ipam.Owner) error {
	if held, has := g.Lookup(o); has {
		g.forget(held.Addr)
	}
	return g.Holders.Release(ctx, o)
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

// OpenJournal opens the journal of the leases in subnet, which the node holds. A damaged
// one is set aside: what the kernel and the replica have is then all that is known, and
// Adopt waits for a leader before it is believed to be complete.
func (n *Member) OpenJournal(subnet ipam.Subnet) (err error) {
	cfg := holder.Config{
		Node: n.id.ID, Subnet: subnet, Store: n.Store, Logger: n.log, Cluster: n.ClusterID(),
		JournalPath: filepath.Join(n.opts.Config.DataDir, "journal"),
		CommitWait:  n.opts.Config.CommitWait.Duration, CoolDown: n.opts.Config.CoolDown.Duration,
		OnSync: n.opts.Meters.Synced,
	}
	if n.Holder, err = holder.Open(cfg); !holder.Corrupt(err) {
		return err
	}
	to := cfg.JournalPath + ".damaged-" + time.Now().UTC().Format("20060102T150405")
	if err := os.Rename(cfg.JournalPath, to); err != nil {
		return fmt.Errorf("set the damaged journal aside: %w", err)
	}
	n.log.Error("the journal is damaged and was set aside; the leases are made from the kernel and the replica, those that neither knows are lost",
		"journal", to, "err", err)
	n.Holder, err = holder.Open(cfg)
	return err
}

// adoptPause is the pause between two attempts of a node that needs a leader to adopt.
const adoptPause = time.Second

// Adopt has the holder adopt what is attached. With a new journal that needs a leader:
// until there is one nothing is handed out, and what runs goes on.
func (n *Member) Adopt(ctx context.Context, live []holder.Live) error {
	for {
		err := n.Holder.Adopt(ctx, live)
		if !errors.Is(err, raftstore.ErrNoLeader) && !errors.Is(err, raftstore.ErrUnknownOutcome) && !errors.Is(err, raftstore.ErrBusy) {
			return err
		}
		n.opts.Phase("waiting for a leader: the journal is new, and only the replicated state says what is bound: " + err.Error())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(adoptPause):
		}
	}
}
