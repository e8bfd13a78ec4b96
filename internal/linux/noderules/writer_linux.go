package noderules

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
)

// Writer keeps the ruleset of one node in the kernel. Its methods are safe for concurrent use.
//
// It remembers the last Node that the kernel has accepted, and applies each change to that Node in one transaction.
// A change that the kernel refuses therefore fails alone: it removes no protection, and blocks no later change.
type Writer struct {
	keeper           *rules.Keeper
	section, blocked *rules.Section

	mu   sync.Mutex // guards node, and orders the writes
	node *Node      // It is nil before Start and after Stop.
}

// NewWriter returns a Writer without changing the kernel. repaired is called after the keeper has undone another
// program's change of the ruleset. It must neither block nor call the Writer.
func NewWriter(keeper *rules.Keeper, repaired func()) *Writer {
	w := &Writer{keeper: keeper, section: newSection(keeper, repaired), blocked: keeper.Section(layout.BlockedTable, repaired, rules.IPv6)}
	keeper.OnIPv6Failure(w.blocked, BlockedTable())
	return w
}

func newSection(keeper *rules.Keeper, repaired func()) *rules.Section {
	section := keeper.Section(layout.Table, repaired, rules.IPv4, rules.ARP, rules.Bridge)
	section.UpdateInPlace()
	return section
}

// Start installs the ruleset for n. It replaces the previous agent's rules in one transaction, even if that agent was a
// different release.
//
// If the kernel refuses the ruleset, Start retries without the features that need optional kernel modules. Traffic for
// those features stays blocked. The error is reported later, when a call of Update tries to restore such a feature.
func (w *Writer) Start(n Node) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.write(n)
	for _, leaveOut := range []func(){
		func() {
			n.Forwards.Spec.Listeners, n.Forwards.Spec.Targets, n.Forwards.Spec.GuardTunnel = nil, nil, !n.Forwards.Spec.Empty()
			n.Forwards.Spec.Exit = portforward.Exit{}
		},
		func() { n.SourceRoutes, n.DiscoveryPins = nil, nil },
		func() { n.Docker = n.Docker.withoutBridges() },
	} {
		if !rules.IsRefusal(err) {
			break
		}
		before := n
		leaveOut()
		if !reflect.DeepEqual(n, before) {
			err = w.write(n)
		}
	}
	return err
}

func (d *Docker) withoutBridges() *Docker {
	if d == nil {
		return nil
	}
	return &Docker{Uplinks: d.Uplinks, NoGuests: d.NoGuests, CustomBridges: d.CustomBridges}
}

// Started reports whether Start has succeeded and Stop has not been called since.
func (w *Writer) Started() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.node != nil
}

// Stop makes the Writer ignore updates until the next Start. The kernel keeps the rules.
func (w *Writer) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.node = nil
}

// Remove stops the Writer and deletes its tables.
func (w *Writer) Remove() error {
	w.Stop()
	return errors.Join(w.section.Remove(), w.blocked.Remove())
}

// Update calls change on a copy of the current Node, and writes the resulting rules. It also undoes other programs'
// changes to the ruleset. Update is cheap if nothing has changed, and does nothing before Start.
//
// The copy is shallow, so change must replace slices and maps rather than modify them. The Writer retains the
// replacements.
func (w *Writer) Update(change func(*Node)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.node == nil {
		return nil
	}
	next := *w.node
	change(&next)
	if reflect.DeepEqual(next, *w.node) {
		return w.section.Restore()
	}
	return w.write(next)
}

// UpdateSets is like Update, but leaves other programs' changes to the next repair, as Admit does, unless a rule must be
// rewritten. Use it for what changes at each container's start. Docker changes its own rules at each start, so Update
// would read the whole ruleset each time.
func (w *Writer) UpdateSets(change func(*Node)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.node == nil {
		return nil
	}
	next := *w.node
	change(&next)
	if reflect.DeepEqual(next, *w.node) && !w.section.InDoubt() {
		return nil
	}
	return w.writeWith(w.section.SyncSets, next)
}

// write builds the ruleset for n and installs it in the kernel. On success, it saves n in w.node. The caller must hold
// w.mu.
func (w *Writer) write(n Node) error { return w.writeWith(w.section.Sync, n) }

func (w *Writer) writeWith(install func([]rules.Table, rules.Elements) error, n Node) error {
	if n.Endpoints == nil {
		n.Endpoints = map[string]Endpoint{}
	}
	for _, e := range n.Endpoints {
		n.BridgeInUse = n.BridgeInUse || !e.Routed
	}
	if err := install(Build(n)); err != nil {
		return err
	}
	w.node = &n
	return nil
}

// Admit allows the interface ifname to use the source addresses in e, replacing any addresses allowed before. It is
// usually much faster than Update, because it changes only one set element.
func (w *Writer) Admit(ifname string, e Endpoint) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.node == nil {
		return rules.ErrNotWritten
	}
	old, replaces := w.node.Endpoints[ifname]
	if reflect.DeepEqual(old, e) {
		return nil
	}
	if firstOnBridge := !e.Routed && !w.node.BridgeInUse; firstOnBridge || replaces {
		next := *w.node
		next.Endpoints = maps.Clone(next.Endpoints)
		next.Endpoints[ifname] = e
		return w.write(next)
	}
	if e.Secondary { // The endpoint must be confined before it can send.
		if err := w.section.Change(secondarySet, nil, map[string]string{e.secondaryKey(): ""}); err != nil {
			return err
		}
	}
	w.node.Endpoints[ifname] = e // After an error, the section retries the change at its next repair.
	return w.section.Change(w.node.endpointSetFor(e.Routed), nil, map[string]string{e.key(ifname): ""})
}

// Revoke is the inverse of Admit. It ignores unknown interfaces.
func (w *Writer) Revoke(ifnames ...string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.node == nil {
		return nil
	}
	bySet, secondary := map[string][]string{}, map[string]bool{}
	for _, ifname := range ifnames {
		if e, admitted := w.node.Endpoints[ifname]; admitted {
			set := w.node.endpointSetFor(e.Routed)
			bySet[set] = append(bySet[set], e.key(ifname))
			if e.Secondary {
				secondary[e.secondaryKey()] = true
			}
			delete(w.node.Endpoints, ifname)
		}
	}
	var errs []error
	for set, keys := range bySet {
		if err := w.section.Change(set, keys, nil); err != nil {
			errs = append(errs, fmt.Errorf("remove %d endpoints from the anti-spoofing rules: %w", len(keys), err))
		}
	}
	if len(secondary) == 0 || len(errs) > 0 {
		return errors.Join(errs...)
	}
	for _, e := range w.node.Endpoints {
		if e.Secondary { // A restarted container may already have a new interface with the same address.
			delete(secondary, e.secondaryKey())
		}
	}
	return w.section.Change(secondarySet, slices.Collect(maps.Keys(secondary)), nil)
}

// DiscoveryPins returns the pins that are in force. The caller must not modify them.
func (w *Writer) DiscoveryPins() []DiscoveryPin {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.node == nil {
		return nil
	}
	return w.node.DiscoveryPins
}

// Gone reports whether another program has deleted one of the ruleset's tables, for example by `nft flush ruleset`.
func (w *Writer) Gone() (bool, error) { return w.section.Gone() }
