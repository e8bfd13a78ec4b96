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

// A recovered state may lack recent changes. Before a node accepts such a state, it saves its own networks, subnets and
// revocations (ipam.Holdings), and proposes them again during the reclaim.

// holdingsFile is the file in the data directory that stores the node's holdings until the reclaim ends.
const holdingsFile = "holdings.json"

// maxReclaimBatch is the maximum number of reclaim commands in one Raft entry.
const maxReclaimBatch = 128

// savedHoldings is the content of holdingsFile.
type savedHoldings struct {
	ipam.Holdings
	// Done is set once everything is reclaimed, so that later changes are not undone.
	Done bool `json:"done,omitempty"`
}

// holdings guards the content of holdingsFile.
type holdings struct {
	self *membership.Self

	mu     sync.Mutex // guards what follows; held while the file is written
	loaded bool
	saved  savedHoldings
	local  func() []ipam.HeldNetwork // may be nil
}

// update calls fn with the saved holdings, and writes them to disk if fn returns true. If the write fails, the holdings
// remain available in memory.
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

// SaveHoldings saves this node's holdings from a state that is about to be replaced by a later generation. It keeps any
// holdings that were not yet reclaimed after an earlier recovery.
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

// saveHoldingsOfStore calls SaveHoldings on the closed store of a Raft member that was left out of a recovery. It
// replays the whole log, because the running store could not apply the log without a leader.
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

// ReclaimAlso registers a function that returns additional networks to reclaim. The node may be serving networks that
// are newer than its saved state.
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

// missing compares this node's holdings with the replicated state. It returns the commands that restore the missing
// holdings, and the names of the members and clients that the state lacks.
func (rc *Reclaimer) missing() (commands []ipam.Command, members, clients []string) {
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

// proposeHoldings proposes the commands and returns the first failure. Each command type goes in separate Raft entries,
// so that a type which an older member does not support cannot block the other types.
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

// dropHoldings forgets the holdings once their reclaim has ended.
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
