package networks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// adoptInterval is the retry interval while an allocator waits for a leader in order to adopt existing endpoints.
const adoptInterval = time.Second

// errNotOurs is the reason given when an allocator is retired because its subnet was taken away.
var errNotOurs = errors.New("the subnet no longer belongs to this node")

// allocator hands out the addresses of one subnet of this node.
type allocator struct {
	*holder.Holder
	network Network      // the network that the subnet belongs to
	stop    func() error // ends Holder.Run and waits for it
	retired atomic.Bool  // The allocator accepts no new leases, and is closed once it is empty.
	gone    atomic.Bool  // The network was removed, or this node left its project, so its endpoints must be detached.
}

// allocators returns the open allocators. The slice is immutable.
//
// The first allocator belongs to the default network. It is never removed, because it owns the journal that all
// allocators share. Keeping it is safe even if its subnet is given to another node, because it then automatically
// refuses new allocations.
func (m *Manager) allocators() []*allocator {
	if list := m.list.Load(); list != nil {
		return *list
	}
	return nil
}

// open creates an allocator for this node's subnet in n, and adopts the given endpoints. The allocator can assign addresses
// immediately. It starts replicating its leases once Run is called.
func (m *Manager) open(ctx context.Context, n Network, endpoints []netsetup.Endpoint) (err error) {
	list, a := m.allocators(), &allocator{network: n}
	if len(list) > 0 {
		a.Holder, err = list[0].OpenSubnet(n.Subnet)
	} else {
		a.Holder, err = m.openJournal(n.Subnet)
	}
	if err != nil {
		return fmt.Errorf("open journal: %w", err)
	}
	if err := m.adopt(ctx, a, endpoints); err != nil {
		return errors.Join(fmt.Errorf("adopt endpoints: %w", err), a.Close())
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		select {
		case <-m.running:
			done <- a.Run(ctx)
		case <-ctx.Done():
			done <- a.Close()
		}
	}()
	a.stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	m.list.Store(new(append(slices.Clip(list), a)))
	return nil
}

// openJournal opens the journal and the default network's allocator. If the journal is corrupt, it renames the file and
// starts a new journal. Manager.adopt then rebuilds the leases from the kernel and the replicated state, which requires a
// leader.
func (m *Manager) openJournal(subnet ipam.Subnet) (*holder.Holder, error) {
	cfg := m.cfg.Allocator
	cfg.Node, cfg.Subnet, cfg.Logger = m.cfg.Node, subnet, m.cfg.Logger
	h, err := holder.Open(cfg)
	if !holder.Corrupt(err) {
		return h, err
	}
	to := cfg.JournalPath + ".damaged-" + time.Now().UTC().Format("20060102T150405")
	if err := os.Rename(cfg.JournalPath, to); err != nil {
		return nil, fmt.Errorf("set the damaged journal aside: %w", err)
	}
	m.cfg.Logger.Error("the journal is damaged and was set aside; rebuilding leases from the kernel and the replicated state, any others are lost",
		"journal", to, "err", err)
	return holder.Open(cfg)
}

// adopt registers the already attached endpoints with an allocator. If the journal is new, adopt blocks until there is a
// leader. Existing containers keep running meanwhile, but no new addresses are assigned.
func (m *Manager) adopt(ctx context.Context, a *allocator, endpoints []netsetup.Endpoint) error {
	var live []holder.Live
	for _, e := range endpoints {
		live = append(live, holder.Live{Addr: e.Addr, Owner: e.Owner})
	}
	for {
		err := a.Adopt(ctx, live)
		if errors.Is(err, holder.ErrConflict) || errors.Is(err, ipam.ErrOutOfSubnet) {
			// The allocator is still usable, and will not give the conflicting addresses to other containers.
			m.cfg.Logger.Error("addresses in use conflict with the replicated state: see `stellar ipam check`", "err", err)
			return nil
		}
		if !errors.Is(err, raftstore.ErrNoLeader) && !errors.Is(err, raftstore.ErrUnknownOutcome) && !errors.Is(err, raftstore.ErrBusy) {
			return err
		}
		m.cfg.Phase("waiting for a leader to rebuild the new journal from the replicated state: " + err.Error())
		if !chans.Sleep(ctx, adoptInterval) {
			return ctx.Err()
		}
	}
}

// close removes an allocator from the list, stops it, and waits for it to exit.
func (m *Manager) close(a *allocator) {
	m.list.Store(new(slices.DeleteFunc(slices.Clone(m.allocators()), func(other *allocator) bool { return other == a })))
	_ = a.stop() // Only the default network's allocator can fail to close, because it owns the journal.
}

// Close stops all allocators. The default network's allocator stops last, because it owns the journal. Close is idempotent,
// and Run calls it before returning.
func (m *Manager) Close() (err error) {
	for _, a := range slices.Backward(m.allocators()) {
		err = errors.Join(err, a.stop())
	}
	return err
}
