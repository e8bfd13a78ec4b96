package rules

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// UpdateInPlace configures the section to rewrite only the sets and chains that have changed, instead of whole tables.
// It must be called before any other method.
//
// In-place updates are faster for large sets. They also avoid the packet loss that staging_linux.go describes.
// That file handles one section per transaction, so only one in-place section of a Keeper may have interval sets.
func (s *Section) UpdateInPlace() { s.inPlace = true }

// checkRestorable returns an error if d's tables would grow too large to restore after `nft flush ruleset`. An in-place
// update sends only the differences, but a restore sends the complete tables in one transaction. The caller holds the
// keeper's lock.
//
// A transaction must fit in the netlink socket's send buffer. This matters only in unprivileged containers, which
// cannot enlarge the buffer. A tenth of the buffer is reserved for set elements that are added later.
func (s *Section) checkRestorable(d draft) error {
	if !s.inPlace || s.left == nil {
		return nil
	}
	var buffer int
	err := s.keeper.withSocket(func(fd int) (err error) {
		buffer, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
		return err
	})
	if err != nil || buffer >= nftBuffer {
		return err
	}
	current := draft{section: s, tables: s.tables, elements: s.left.elements}
	if size := d.encodedSize(); size > buffer-buffer/10 && size > current.encodedSize() {
		return fmt.Errorf("%w %s: %w", ErrRefused, s.name, errSendBuffer)
	}
	return nil
}

// encodedSize returns the number of bytes in the transaction that creates the draft's tables.
func (d draft) encodedSize() (size int) {
	batch, _ := record(func(c *nftables.Conn) error { return queueReplacement(c, []draft{d}, nil) }) // The write reports any error.
	for _, m := range batch {
		size += unix.NLMSG_HDRLEN + len(m.Data)
	}
	return size
}

// baseline describes a section's current tables in the kernel. An in-place update compares the desired tables with the
// baseline, and sends only the differences.
type baseline struct {
	*state
	// tables holds the compiled rules that this process last wrote. It is nil if another process may have written or
	// changed the kernel's rules.
	tables []Table
}

// setID identifies a set within a section.
type setID struct {
	family Family
	name   string
}

// definitionOf describes everything about a set that the kernel cannot change without recreating the set.
func definitionOf(set *nftables.Set) string {
	if isVerdictMap(set) {
		return verdictMapDefinition
	}
	return fmt.Sprint(set.KeyType.Name, set.KeyType.Bytes, set.IsMap, set.DataType.Bytes, set.Interval, set.HasTimeout)
}

// baselineFor returns the current contents of d's section, so that the caller can write only the differences. It
// returns nil if the section does not use in-place updates. The caller holds k.mu.
//
// others counts the nftables transactions of other programs. If the count has changed, the cached contents may be
// stale, so baselineFor reads them from the kernel again.
func (k *Keeper) baselineFor(d draft, others uint32) (*baseline, error) {
	s := d.section
	if !s.inPlace {
		return nil, nil
	}
	if s.left != nil && !s.doubt && s.seen == others {
		return &baseline{s.left, s.tables}, nil
	}
	have, err := s.read()
	return &baseline{state: have}, err
}

// hasActiveTable reports whether the table exists and is not dormant.
func (st *state) hasActiveTable(t *nftables.Table) bool {
	return slices.ContainsFunc(st.parts, func(f found) bool { return f.Part == Part{Family: t.Family, table: t.Name} && !f.dormant })
}

// queueUpdate queues the messages that turn the existing table t into want. The kernel deletes only sets and
// chains that nothing uses, so the outdated rules go first and the new rules come last. Elements of verdict maps use
// chains too, so they are removed before any chain is deleted, and added after the new chains.
func (b *baseline) queueUpdate(c *nftables.Conn, t *nftables.Table, want Table, elements Elements) error {
	keptSets, newSets, staleSets := b.planSets(want, elements)
	newChains, staleChains := b.planChains(t, want)
	rewritten := want.Chains
	if b.tables == nil || len(staleSets)+len(staleChains) > 0 {
		c.FlushTable(t)
	} else {
		rewritten = slices.DeleteFunc(slices.Clone(rewritten), func(ch Chain) bool { return b.hasSameChain(t.Family, ch) })
		for _, ch := range rewritten {
			if !slices.ContainsFunc(newChains, func(added Chain) bool { return added.Name == ch.Name }) {
				c.FlushChain(&nftables.Chain{Table: t, Name: ch.Name})
			}
		}
	}
	removals, additions := b.planElements(t.Family, keptSets, staleSets, elements)
	if err := queueChanges(c, t.Name, removals); err != nil {
		return err
	}
	for _, name := range staleChains {
		c.DelChain(&nftables.Chain{Table: t, Name: name})
	}
	for _, name := range staleSets {
		c.DelSet(&nftables.Set{Table: t, Name: name})
	}
	addChains(c, t, newChains)
	if err := errors.Join(queueChanges(c, t.Name, additions), addSets(c, t, newSets, elements)); err != nil {
		return err
	}
	addRules(c, t, rewritten)
	return nil
}

// planElements returns the elements to remove and to add. It also empties the stale verdict maps, because older kernels
// release the chains of a deleted map only after the transaction.
func (b *baseline) planElements(family Family, kept []Set, stale []string, want Elements) (removals, additions []setChange) {
	for _, set := range kept {
		change := changeBetween(family, set, b.elements[set.Name], want[set.Name])
		removals = append(removals, setChange{family: family, set: set, remove: change.remove})
		additions = append(additions, setChange{family: family, set: set, add: change.add})
	}
	for _, name := range stale {
		if b.sets[setID{family, name}] == verdictMapDefinition {
			removals = append(removals, changeBetween(family, Set{Name: name}, b.elements[name], nil))
		}
	}
	return removals, additions
}

// planSets returns the sets to keep, to create and to delete. An interval set is recreated when its
// elements change; see Section.sameRanges.
func (b *baseline) planSets(want Table, elements Elements) (kept, added []Set, stale []string) {
	for _, set := range want.Sets {
		sameDefinition := b.sets[setID{want.Family, set.Name}] == definitionOf(set.forKernel())
		rangesChanged := set.Ranges && !maps.Equal(b.elements[set.Name], elements[set.Name])
		if sameDefinition && !rangesChanged {
			kept = append(kept, set)
		} else {
			added = append(added, set)
		}
	}
	for id := range b.sets {
		isKept := slices.ContainsFunc(kept, func(set Set) bool { return set.Name == id.name })
		if id.family == want.Family && !isKept {
			stale = append(stale, id.name)
		}
	}
	return kept, added, stale
}

// planChains returns the chains to create and to delete. A chain whose hook has changed is in both lists.
func (b *baseline) planChains(t *nftables.Table, want Table) (added []Chain, stale []string) {
	hooks := map[string]string{} // by the name of each existing chain
	for _, f := range b.parts {
		isChain := f.chain != "" && f.handle == 0
		if isChain && f.Family == t.Family {
			hooks[f.chain] = f.hook
		}
	}
	for _, ch := range want.Chains {
		if hook, exists := hooks[ch.Name]; exists && hook == ch.hook() {
			delete(hooks, ch.Name)
		} else {
			added = append(added, ch)
		}
	}
	return added, slices.Sorted(maps.Keys(hooks))
}

// hasSameChain reports whether the kernel has a compiled chain with exactly these rules.
func (b *baseline) hasSameChain(family Family, want Chain) bool {
	return slices.ContainsFunc(b.tables, func(t Table) bool {
		return t.Family == family && slices.ContainsFunc(t.Chains, func(ch Chain) bool { return ch.Name == want.Name && reflect.DeepEqual(ch, want) })
	})
}
