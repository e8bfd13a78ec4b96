package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A restore or recovery can roll the cluster's state back, so recent changes may be lost. Each node therefore saves its
// networks, its subnets and the known revocations before it accepts the recovered state. This data is called the node's
// holdings (ipam.Holdings).
//
// The cluster then goes through a reclaim phase, in which each node adds its missing holdings back to the state.

// holdingsFile is the file in the data directory that preserves this node's networks, subnets and revocations across a
// recovery. It is deleted when the reclaim phase ends.
const holdingsFile = "holdings.json"

// maxReclaimBatch is the maximum number of reclaim commands in one Raft entry.
const maxReclaimBatch = 128

// savedHoldings is the content of holdingsFile.
type savedHoldings struct {
	ipam.Holdings
	// Done is set once the recovered state contains all of the saved data. The node then stops proposing that data,
	// because doing so could undo later changes, such as the deletion of a network.
	Done bool `json:"done,omitempty"`
}

// holdings stores the networks, subnets and revocations that this node knew before a recovery. It caches holdingsFile
// and is safe for concurrent use.
type holdings struct {
	self *membership.Self

	mu     sync.Mutex // guards what follows; held while the file is written
	loaded bool
	saved  savedHoldings
	local  func() []ipam.HeldNetwork // may be nil
}

// update lets fn read or modify the cached content of holdingsFile. If fn returns true, update writes the result to
// disk. A failed write is only logged, and fn's changes stay in effect in memory.
func (h *holdings) update(fn func(*savedHoldings) (changed bool)) {
	path, log := h.self.Path(holdingsFile), h.self.Logger()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.loaded {
		h.loaded = true
		err := atomicfile.ReadJSON(path, &h.saved)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			log.Warn("cannot read this node's holdings from before the recovery", "file", path, "err", err)
		}
		if err != nil || h.saved.Node != h.self.Identity().ID {
			h.saved = savedHoldings{}
		}
	}
	if !fn(&h.saved) {
		return
	}
	var err error
	if h.saved.Node == "" {
		err = os.Remove(path)
	} else {
		err = atomicfile.WriteJSON(path, h.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot save this node's holdings from before the recovery", "file", path, "err", err)
	}
}

// SaveHoldings saves this node's networks, subnets and revocations, so that the node can add them back after a
// recovery. Call it with the old state, just before the recovered state replaces it.
//
// A second recovery may begin before the node has added everything back. In that case, the data saved for the first
// recovery is kept too.
func (l *Local) SaveHoldings(former *ipam.State) {
	next := former.Holdings(l.self.Identity().ID)
	l.holdings.update(func(h *savedHoldings) bool {
		if !h.Done && h.At.Generation < next.At.Generation {
			next.Networks, next.Revoked = addNetworks(next.Networks, h.Networks), append(next.Revoked, h.Revoked...)
		}
		*h = savedHoldings{Holdings: next}
		return true
	})
}

// saveHoldingsOfStore reads this node's old state from disk and passes it to SaveHoldings. It acts only if the cluster
// was recovered without this node. The store must be closed.
//
// The whole Raft log is replayed, because the node had no leader and may never have applied the latest entries.
func (l *Local) saveHoldingsOfStore() {
	if _, left := l.self.LeftBehind(); !left {
		return
	}
	former, err := raftstore.StoppedState(l.self.StoreConfig())
	if err != nil {
		l.self.Logger().Warn("the former state cannot be read: removed clients and ended grants are not reported", "err", err)
		return
	}
	l.SaveHoldings(former)
}

// ReclaimAlso registers a function that lists more networks to add back after a recovery. This is needed because the
// node may be serving networks that are too recent to appear in its saved state.
func (rc *Reclaimer) ReclaimAlso(fn func() []ipam.HeldNetwork) {
	rc.holdings.mu.Lock()
	defer rc.holdings.mu.Unlock()
	rc.holdings.local = fn
}

func addNetworks(to, more []ipam.HeldNetwork) []ipam.HeldNetwork {
	to = slices.Clone(to)
	for _, m := range more {
		if !slices.ContainsFunc(to, func(h ipam.HeldNetwork) bool { return h.ID == m.ID && h.Name == m.Name }) {
			to = append(to, m)
		}
	}
	return to
}

// findMissing works out what a recovery has lost, by comparing this node's saved data with the replicated state. It
// returns commands that restore the lost networks, subnets and revocations. It also returns the names of the lost
// members and WireGuard clients.
func (rc *Reclaimer) findMissing() (commands []ipam.Command, members, clients []string) {
	var saved savedHoldings
	var local func() []ipam.HeldNetwork
	rc.holdings.update(func(h *savedHoldings) bool {
		saved, local = *h, rc.holdings.local
		return false
	})
	due := ipam.Holdings{Node: rc.id.ID}
	if !saved.Done && saved.Node != "" && saved.At.Generation < rc.member.Incarnation().Generation {
		due = saved.Holdings
	}
	if local != nil {
		due.Networks = addNetworks(due.Networks, local())
	}
	rc.member.Store.View(func(s *ipam.State) {
		commands, members, clients = due.Reclaim(s), saved.UnknownMembers(s), saved.MissingClients(s)
	})
	return commands, members, clients
}

// proposeHoldings adds this node's lost networks, subnets and revocations back to the state by proposing the commands
// from findMissing. It returns the first failure.
//
// A Raft entry is refused if an older member does not support one of its commands. Each entry therefore holds only one
// type of command, so that the supported types still succeed.
func (rc *Reclaimer) proposeHoldings(ctx context.Context, commands []ipam.Command) (first error) {
	for len(commands) > 0 && ctx.Err() == nil {
		size := 1
		_, large := commands[0].(ipam.ReclaimNetwork)
		for !large && size < min(len(commands), maxReclaimBatch) && reflect.TypeOf(commands[size]) == reflect.TypeOf(commands[0]) {
			size++
		}
		proposing, cancel := context.WithTimeout(ctx, askTimeout)
		results, err := rc.member.Store.Propose(proposing, ipam.Envelope{Commands: commands[:size]})
		cancel()
		if err != nil && !errors.Is(err, raftstore.ErrOldMember) && !errors.Is(err, ipam.ErrLimit) {
			return err
		}
		for i, c := range commands[:size] {
			refusal := err
			if refusal == nil {
				refusal = results[i].Err
			}
			if refusal != nil && first == nil {
				first = &reclaimRefusal{c, refusal}
			}
		}
		commands = commands[size:]
	}
	return errors.Join(first, ctx.Err())
}

// reclaimRefusal is the error for a reclaim command that the cluster refused.
type reclaimRefusal struct {
	command ipam.Command
	err     error
}

func (r *reclaimRefusal) Unwrap() error { return r.err }

func (r *reclaimRefusal) Error() string {
	switch c := r.command.(type) {
	case ipam.ReclaimNetwork:
		return fmt.Sprintf("cannot reclaim network %s: %v", c.Name, r.err)
	case ipam.ClaimHeld:
		return fmt.Sprintf("cannot reclaim this node's subnet of network %s: %v", c.Subnet.Network, r.err)
	}
	return fmt.Sprintf("cannot report revocations: %v", r.err)
}

// holdingsAreBack notes that the state has all of this node's holdings.
func (rc *Reclaimer) holdingsAreBack() {
	generation := rc.member.Incarnation().Generation
	rc.holdings.update(func(h *savedHoldings) bool {
		due := h.Node != "" && !h.Done && h.At.Generation < generation
		h.Done = h.Done || due
		return due
	})
}

// dropHoldings deletes the data that SaveHoldings saved before the given generation. It is called after the reclaim
// phase, when nodes can no longer add lost data back. It logs a warning if some of the data was never restored.
func (rc *Reclaimer) dropHoldings(generation uint64) {
	var saved savedHoldings
	rc.holdings.update(func(h *savedHoldings) bool {
		if h.Node == "" || h.At.Generation >= generation {
			return false
		}
		saved, *h = *h, savedHoldings{}
		return true
	})
	if saved.Node == "" || saved.Done {
		return
	}
	lost := 0
	rc.member.Store.View(func(s *ipam.State) { lost = len(saved.Reclaim(s)) })
	if lost > 0 {
		rc.log.Warn("the reclaim ended before this node had reported all of its networks and revocations: check `stellar network ls`, `stellar network grants` and `stellar client ls`",
			"unreported", lost)
	}
}
