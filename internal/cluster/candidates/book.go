package candidates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/ipam"
)

const (
	// MaxOwn is the maximum number of self-announced addresses stored per node.
	MaxOwn = 4
	// MaxTyped limits how many manually entered addresses are stored per node. These are the addresses that an operator
	// typed in `cluster join`. The oldest is dropped first.
	MaxTyped = 4
	// saveInterval is the minimum time between two saves in Run.
	saveInterval = time.Second
)

// entry holds the known addresses of one peer. Its slices are never changed in place.
type entry struct {
	Worked string `json:"worked,omitempty"` // where the node last answered
	// Listed is the address that the node was publishing when the Worked field was last set.
	Listed   string   `json:"listed,omitempty"`
	Own      []string `json:"own,omitempty"`      // announced by the node
	Observed string   `json:"observed,omitempty"` // the source address of the node's last connection
	Typed    []string `json:"typed,omitempty"`    // given to `cluster join` on this node, newest first
	Server   bool     `json:"server,omitempty"`   // whether the node was a server when Typed last changed

	resolved []netip.AddrPort // the result of the last DNS lookup for the node
}

// Book stores the candidate addresses that this node has learned for other nodes. It is safe for concurrent use.
//
// A Book does not store the addresses that nodes publish in the replicated state. Methods that need those addresses
// take them in a parameter called listed, with the best address first.
type Book struct {
	path    string
	changed chan struct{} // capacity 1
	saveMu  sync.Mutex    // serializes Save

	mu      sync.Mutex // guards what follows
	entries map[ipam.NodeID]entry
	unsaved bool
}

// OpenBook loads the other nodes' saved addresses from the file at path. A missing file gives an empty Book. If the
// file is damaged, OpenBook returns an error together with an empty, usable Book.
func OpenBook(path string) (*Book, error) {
	b := &Book{path: path, changed: make(chan struct{}, 1), entries: map[ipam.NodeID]entry{}}
	var stored map[ipam.NodeID]entry
	if err := atomicfile.ReadJSON(path, &stored); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return b, fmt.Errorf("read candidates: %w", err)
	}
	maps.Copy(b.entries, stored)
	return b, nil
}

// List returns the addresses to try when dialling a node, best first. The address that worked last comes first, unless
// the node has published a different address since then.
func (b *Book) List(id ipam.NodeID, listed []string) []string {
	e := b.entry(id)
	var first []string
	if e.Listed == "" || e.Listed == cmp.Or(listed...) || slices.Contains(listed, e.Worked) {
		first = []string{e.Worked}
	}
	return unique(slices.Concat(first, listed, e.Own, e.Typed, []string{e.Observed, e.Worked}))
}

// IPs returns the IP addresses of a node's candidates, best first, without loopback and link-local addresses. For DNS
// names it uses the result of the last lookup.
func (b *Book) IPs(id ipam.NodeID, listed []string) (ips []netip.Addr) {
	for _, c := range b.List(id, listed) {
		if at, err := netip.ParseAddrPort(c); err == nil {
			ips = append(ips, at.Addr())
		}
	}
	for _, at := range b.entry(id).resolved {
		ips = append(ips, at.Addr())
	}
	return slices.DeleteFunc(unique(ips), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
}

// TypedServers returns the server addresses that an operator typed in `cluster join` on this node. It includes only the
// most recent address of each server.
func (b *Book) TypedServers() map[ipam.NodeID]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := map[ipam.NodeID]string{}
	for id, e := range b.entries {
		if e.Server && len(e.Typed) > 0 {
			out[id] = e.Typed[0]
		}
	}
	return out
}

// Worked records that a node was reached and authenticated at the given address.
func (b *Book) Worked(id ipam.NodeID, at netip.AddrPort, listed []string) {
	b.update(id, func(e *entry) { e.Worked, e.Listed = at.String(), cmp.Or(listed...) })
}

// Announced replaces the addresses that a node has announced for itself. Invalid addresses are ignored.
func (b *Book) Announced(id ipam.NodeID, addresses []string) {
	var own []string
	for _, a := range addresses {
		if c, err := hostport.Parse(a, 0); err == nil && len(own) < MaxOwn {
			own = append(own, c)
		}
	}
	b.update(id, func(e *entry) { e.Own = own })
}

// Observed records the address that a node connects from, with the port that it listens on.
func (b *Book) Observed(id ipam.NodeID, at netip.AddrPort) {
	b.update(id, func(e *entry) { e.Observed = at.String() })
}

// Refuted drops a node's observed address after a different node answered there. That happens when both nodes are
// behind the same NAT.
func (b *Book) Refuted(id ipam.NodeID, address string) {
	b.update(id, func(e *entry) {
		if e.Observed == address {
			e.Observed = ""
		}
	})
}

// Resolved records the result of a DNS lookup for a node.
func (b *Book) Resolved(id ipam.NodeID, addresses []netip.AddrPort) {
	b.update(id, func(e *entry) { e.resolved = addresses })
}

// Typed adds an address that an operator gave for a node. The caller must have verified the node's certificate at that
// address. DNS names are stored unresolved. changed is false if the address was the most recent one already.
func (b *Book) Typed(id ipam.NodeID, candidate string, server bool) (changed bool) {
	b.update(id, func(e *entry) {
		changed = slices.Index(e.Typed, candidate) != 0
		typed := unique(append([]string{candidate}, e.Typed...))
		e.Typed, e.Server = typed[:min(len(typed), MaxTyped)], server
	})
	return changed
}

// Forget drops the nodes for which gone returns true. The callback may call methods of the Book.
func (b *Book) Forget(gone func(ipam.NodeID) bool) {
	b.mu.Lock()
	ids := slices.Collect(maps.Keys(b.entries))
	b.mu.Unlock()
	for _, id := range ids {
		if gone(id) {
			b.update(id, func(e *entry) { *e = entry{} })
		}
	}
}

// Save writes the file, if the book has changed.
func (b *Book) Save() error {
	b.saveMu.Lock()
	defer b.saveMu.Unlock()
	b.mu.Lock()
	entries, unsaved := maps.Clone(b.entries), b.unsaved
	b.unsaved = false
	b.mu.Unlock()
	if !unsaved {
		return nil
	}
	if err := atomicfile.WriteJSON(b.path, entries); err != nil {
		b.mu.Lock()
		b.unsaved = true
		b.mu.Unlock()
		return fmt.Errorf("store candidates: %w", err)
	}
	return nil
}

// Run saves the book after each change, until ctx ends. It calls the changed callback before saving.
func (b *Book) Run(ctx context.Context, log *slog.Logger, changed func()) {
	for last := false; !last; {
		select {
		case <-ctx.Done():
			last = true
		case <-b.changed:
			changed()
		}
		if err := b.Save(); err != nil {
			log.Warn("cannot save the other nodes' addresses", "err", err)
		}
		chans.Sleep(ctx, saveInterval)
	}
}

func (b *Book) entry(id ipam.NodeID) entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entries[id]
}

func (b *Book) update(id ipam.NodeID, change func(*entry)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.entries[id]
	e := old
	change(&e)
	if reflect.DeepEqual(e, old) {
		return
	}
	b.entries[id], b.unsaved = e, true
	if reflect.ValueOf(e).IsZero() {
		delete(b.entries, id)
	}
	chans.Notify(b.changed)
}

// unique drops zero values and repetitions, and keeps the order.
func unique[T comparable](list []T) (out []T) {
	var zero T
	for _, v := range list {
		if v != zero && !slices.Contains(out, v) {
			out = append(out, v)
		}
	}
	return out
}
