package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
)

// state is what the kernel has of a section.
type state struct {
	parts    []found // in the kernel's order
	elements Elements
	sets     map[setID]string // the result of definitionOf for each set
}

func newState() *state {
	return &state{elements: Elements{}, sets: map[setID]string{}}
}

// found is a part with what tells it from others that look alike. The kernel never gives
// a rule's handle to another rule of the table; but a table that somebody has restored
// from a file counts from the beginning, so what the rule says belongs to it.
type found struct {
	Part
	dormant bool // with its table: ours are made awake
	handle  uint64
	expr    []expr.Any // without what its counters have counted
}

// HasChain reports whether anybody's table has a chain.
func (k *Keeper) HasChain(family Family, table, chain string) (has bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	err = k.exchange(func(c *lastingConn) error {
		chains, err := c.ListChainsOfTableFamily(family)
		has = slices.ContainsFunc(chains, func(ch *nftables.Chain) bool { return ch.Table.Name == table && ch.Name == chain })
		return err
	})
	if err != nil && !lacksNFTables(err) {
		return false, fmt.Errorf("list chains: %w", err)
	}
	return has, nil
}

// read asks the kernel for the section. That takes several requests, and one fails if another
// program deletes a table in between: then it starts again. The keeper's lock is held.
func (s *Section) read() (*state, error) {
	for attempt := range writeTries {
		st := newState()
		before, err := s.keeper.generation()
		if lacksNFTables(err) {
			return st, nil
		}
		if err != nil {
			return nil, err
		}
		readErr := s.keeper.exchange(func(c *lastingConn) error { return st.readSection(c.Conn, s) })
		if readErr == nil {
			return st, nil
		}
		// A table with the flag owner vanishes with its program, which does not change the generation. So the first
		// failure is always repeated.
		if after, err := s.keeper.generation(); err != nil || after == before && attempt > 0 {
			return nil, readErr
		}
	}
	return nil, s.keeper.busy.fail(time.Now())
}

func (st *state) readSection(c *nftables.Conn, s *Section) error {
	tables, err := c.ListTables()
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	for _, family := range s.families {
		for _, t := range tables {
			if t.Name != s.name || t.Family != family {
				continue
			}
			if err := st.readTable(c, t); err != nil {
				return err
			}
		}
	}
	return nil
}

func (st *state) readTable(c *nftables.Conn, t *nftables.Table) error {
	note := func(p Part, handle uint64, e []expr.Any) {
		p.Family, p.table = t.Family, t.Name
		st.parts = append(st.parts, found{p, t.Flags != 0, handle, e})
	}
	note(Part{}, 0, nil)
	chains, err := c.ListChainsOfTableFamily(t.Family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	for _, ch := range chains {
		if ch.Table.Name != t.Name {
			continue
		}
		p := Part{chain: ch.Name}
		if ch.Hooknum != nil && ch.Priority != nil {
			p.hook = hookOf(ch.Type, *ch.Hooknum, *ch.Priority)
		}
		if ch.Policy != nil && *ch.Policy == nftables.ChainPolicyDrop { // Stellar's chains accept by default.
			p.hook += " drop"
		}
		note(p, 0, nil)
		list, err := c.GetRules(t, ch)
		if err != nil {
			return fmt.Errorf("list rules: %w", err)
		}
		for _, r := range list {
			comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
			for _, e := range r.Exprs {
				if counter, ok := e.(*expr.Counter); ok {
					*counter = expr.Counter{}
				}
			}
			note(Part{chain: ch.Name, rule: comment}, r.Handle, r.Exprs)
		}
	}
	return st.readSets(c, t)
}

func (st *state) readSets(c *nftables.Conn, t *nftables.Table) error {
	sets, err := c.GetSets(t)
	if err != nil {
		return fmt.Errorf("list sets: %w", err)
	}
	for _, set := range sets {
		st.sets[setID{t.Family, set.Name}] = definitionOf(set)
		if set.HasTimeout { // Rules add these elements, so they are no damage, and an update must keep them.
			st.elements[set.Name] = map[string]string{}
			continue
		}
		list, err := c.GetSetElements(set)
		if err != nil {
			return fmt.Errorf("list set: %w", err)
		}
		if set.Interval {
			st.elements[set.Name] = rangesOf(list)
			continue
		}
		elements := make(map[string]string, len(list))
		for _, e := range list {
			elements[string(e.Key)] = string(e.Val)
			if isVerdictMap(set) {
				elements[string(e.Key)] = jumpTarget(e)
			}
		}
		st.elements[set.Name] = elements
	}
	return nil
}

// missing compares tables with what the kernel has.
func (st *state) missing(name string, tables []Table) (out []Part) {
	works, chains := make(map[Part]bool), make(map[Part]bool)
	for _, f := range st.parts {
		works[f.Part] = !f.dormant
		chains[Part{Family: f.Family, chain: f.chain}] = true
	}
	lacks := func(p Part) bool {
		if !works[p] {
			out = append(out, p)
		}
		return !works[p]
	}
	for _, t := range tables {
		if lacks(Part{Family: t.Family, table: name}) {
			continue
		}
		for _, ch := range t.Chains {
			p := Part{Family: t.Family, table: name, chain: ch.Name, hook: ch.hook()}
			if lacks(p) && !chains[Part{Family: t.Family, chain: ch.Name}] {
				continue
			}
			for _, r := range ch.Rules {
				lacks(Part{Family: t.Family, table: name, chain: ch.Name, rule: r.Comment})
			}
		}
	}
	return out
}

// replace writes the drafts' tables in place of those that are there, in one transaction.
// The keeper's lock is held.
func (k *Keeper) replace(drafts ...draft) error {
	err := k.exchange(func(c *lastingConn) error { return k.replaceOn(c, drafts) })
	inPlace := slices.ContainsFunc(drafts, func(d draft) bool { return d.baseline != nil })
	if errors.Is(err, ErrRefused) && inPlace { // Another program may have added objects that only go with their table.
		for i := range drafts {
			drafts[i].baseline = nil
		}
		return k.replace(drafts...)
	}
	if errors.Is(err, ErrRefused) {
		return k.explainRefusal(err, drafts)
	}
	return err
}

func (k *Keeper) replaceOn(c *lastingConn, drafts []draft) error {
	there, err := c.ListTables()
	if err != nil {
		return fmt.Errorf("list tables: %w", err)
	}
	return k.transact(c, drafts, func(recorder *nftables.Conn) error { return queueReplacement(recorder, drafts, there) })
}

// transact commits the messages that queue adds, in one transaction. The drafts name the tables in an error.
func (k *Keeper) transact(c *lastingConn, drafts []draft, queue func(*nftables.Conn) error) error {
	batch, err := record(queue)
	if err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.NetFilter); err != nil || len(batch) == 0 {
		return err
	}
	err = c.commitBatch(batch)
	if _, fromKernel := errors.AsType[unix.Errno](err); fromKernel {
		return fmt.Errorf("%w %s: %w", ErrRefused, sectionNames(drafts), err)
	}
	if err != nil {
		return err
	}
	k.own++
	return failpoint.Err(failpoint.NetFilterSet)
}

// queueReplacement queues the messages that replace the drafts' tables. The argument `there` lists the kernel's tables.
func queueReplacement(c *nftables.Conn, drafts []draft, there []*nftables.Table) error {
	for _, d := range drafts {
		for _, family := range d.section.families {
			t := &nftables.Table{Name: d.section.name, Family: family}
			i := slices.IndexFunc(d.tables, func(t Table) bool { return t.Family == family })
			// A kernel may lack the family, so it is named only when there is something.
			if i < 0 && !slices.ContainsFunc(there, func(have *nftables.Table) bool { return have.Name == t.Name && have.Family == family }) {
				continue
			}
			if i >= 0 && d.baseline != nil && d.baseline.hasActiveTable(t) {
				if err := d.baseline.queueUpdate(c, t, d.tables[i], d.elements); err != nil {
					return err
				}
				continue
			}
			c.AddTable(t) // for the delete needs a table to be there
			c.DelTable(t)
			if i >= 0 {
				if err := add(c, c.AddTable(t), d.tables[i], d.elements); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// sectionNames lists the sections of a transaction, of which the kernel has refused at least one.
func sectionNames(drafts []draft) string {
	var names []string
	for _, d := range drafts {
		names = append(names, d.section.name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " or ")
}

func add(c *nftables.Conn, t *nftables.Table, want Table, elements Elements) error {
	addChains(c, t, want.Chains) // An element of a verdict map needs its chain.
	if err := addSets(c, t, want.Sets, elements); err != nil {
		return err
	}
	addRules(c, t, want.Chains) // a rule may lead to any chain
	return nil
}

// forKernel returns the set as the library describes it, without a table.
func (s Set) forKernel() *nftables.Set {
	set := &nftables.Set{Name: s.Name, KeyType: joined(s.Key), Interval: s.Ranges}
	// As in nft(8), which otherwise cannot load a listing of the set while the set exists.
	set.Concatenation = s.Ranges && len(s.Key) > 1
	if set.KeyType == Ifname {
		set.KeyByteOrder = binaryutil.NativeEndian
	}
	if s.Value != nil {
		set.IsMap, set.DataType = true, joined(s.Value)
	}
	set.Timeout, set.HasTimeout, set.Dynamic = s.Timeout, s.Timeout > 0, s.Timeout > 0
	return set
}

func addSets(c *nftables.Conn, t *nftables.Table, sets []Set, elements Elements) error {
	for i, w := range sets {
		// The number is given by us, for the library counts them in a variable that
		// transactions at the same time would share.
		set := w.forKernel()
		set.Table, set.ID = t, uint32(i+1)
		if err := c.AddSet(set, nil); err != nil {
			return fmt.Errorf("write set %s: %w", w.Name, err)
		}
		list := w.kernelElements(elements[w.Name])
		if w.Ranges {
			list = bounds(w, elements[w.Name])
		}
		for part := range slices.Chunk(list, elementsPerMessage) {
			if err := c.SetAddElements(set, part); err != nil {
				return fmt.Errorf("write set %s: %w", w.Name, err)
			}
		}
	}
	return nil
}

func addChains(c *nftables.Conn, t *nftables.Table, chains []Chain) {
	for _, w := range chains {
		ch := &nftables.Chain{Name: w.Name, Table: t, Type: w.Type}
		if w.Type != "" {
			ch.Hooknum, ch.Priority = &w.Hook, &w.Priority
		}
		c.AddChain(ch)
	}
}

func addRules(c *nftables.Conn, t *nftables.Table, chains []Chain) {
	for _, w := range chains {
		for _, r := range w.Rules {
			c.AddRule(&nftables.Rule{
				Table: t, Chain: &nftables.Chain{Name: w.Name, Table: t}, Exprs: r.code,
				UserData: userdata.AppendString(nil, userdata.TypeComment, r.Comment),
			})
		}
	}
}

func joined(types []Type) Type {
	if len(types) == 1 {
		return types[0]
	}
	return nftables.MustConcatSetType(types...)
}

// distinct returns what err joins, of equal texts only the first.
func distinct(err error) error {
	var out []error
	for _, cause := range causes(err) {
		if !slices.ContainsFunc(out, func(had error) bool { return had.Error() == cause.Error() }) {
			out = append(out, cause)
		}
	}
	return errors.Join(out...)
}

func causes(err error) (out []error) {
	joined, ok := errors.AsType[interface {
		error
		Unwrap() []error
	}](err)
	if !ok {
		return []error{err}
	}
	for _, e := range joined.Unwrap() {
		out = append(out, causes(e)...)
	}
	return out
}
