package rules

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// writeTries bounds how often a section is written or read again because somebody else changed
// rules in the same moment.
const writeTries = 5

var (
	// ErrBusy is returned when a section cannot be read back undisturbed.
	ErrBusy = errors.New("another program keeps changing nftables rules (find it with nft monitor)")
	// ErrNotWritten is returned when elements are changed before Sync or after Remove.
	ErrNotWritten = errors.New("the tables are not written yet")
)

// Section is one set of tables, all of one name, which nobody else writes.
type Section struct {
	keeper   *Keeper
	name     string
	families []Family
	repaired func()
	inPlace  bool // see UpdateInPlace

	source []Table // as given last
	tables []Table // compiled from source
	left   *state  // what the kernel had after our last change; nil: not written
	seen   uint32  // others, when left was true
	doubt  bool    // left may be wrong, whatever others says
	// removed: Remove was called, and no write was tried since. Then seen is others when the
	// tables were last known to be absent.
	removed bool
}

// Section makes a section of tables with the given name, one in each family at most.
// IPv4 implies IPv6. No other section has one of them. repaired is called when others had changed the
// section and it was put right; it must neither block nor call the keeper.
func (k *Keeper) Section(name string, repaired func(), families ...Family) *Section {
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.Contains(families, IPv4) && !slices.Contains(families, IPv6) {
		families = append(slices.Clone(families), IPv6)
	}
	s := &Section{keeper: k, name: name, repaired: repaired, families: families}
	k.sections = append(k.sections, s)
	return s
}

// Elements returns those that the kernel has: before the first Sync, an earlier process's.
func (s *Section) Elements() (Elements, error) {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	have, err := s.read()
	if err != nil {
		return nil, err
	}
	return have.elements, nil
}

// Sync makes the section what is given. The first time all is written in place of what
// an earlier process has left; later only what is different: elements without a rule.
// The section keeps the arguments.
func (s *Section) Sync(tables []Table, elements Elements) error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	return s.put(tables, elements)
}

// SyncSets is like Sync, but does not compare the section with the kernel if only set elements differ. As after Change,
// the next Restore finds what other programs have changed.
func (s *Section) SyncSets(tables []Table, elements Elements) error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	if s.left == nil || s.doubt {
		return s.put(tables, elements)
	}
	d, err := s.draft(tables, elements, s.keeper.ipv6.prefix)
	if err != nil || !s.differsOnlyInElements(d, s.left) {
		return s.put(tables, elements)
	}
	if err := s.commit(s.difference(s.left.elements, d.elements)); err != nil {
		s.doubt = true // Another program has probably damaged the section.
		return s.put(tables, elements)
	}
	s.source, s.left.elements = tables, make(Elements)
	maps.Copy(s.left.elements, d.elements)
	return nil
}

// InDoubt reports whether a failed write may have left the kernel in an unknown state.
func (s *Section) InDoubt() bool {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	return s.doubt
}

// Install writes the tables, unless the kernel has all their chains and rules. It is for a short-lived keeper, such as
// the keeper of a container's namespace. Unlike Sync, Install does not read the tables back, so Restore does not repair them.
func (s *Section) Install(tables []Table) error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	d, err := s.draft(tables, nil, s.keeper.ipv6.prefix)
	if err != nil {
		return err
	}
	have, err := s.read()
	if err != nil || len(have.missing(s.name, d.tables)) == 0 {
		return err
	}
	if s.inPlace {
		d.baseline = &baseline{state: have}
	}
	return s.keeper.replaceStaged([]draft{d})
}

// Change takes keys out of a set or map and puts elements in, in one transaction. Where
// the kernel refuses that, somebody has damaged the section, and it is written anew;
// but of keys that are only taken out, those that are not there are no error.
func (s *Section) Change(set string, remove []string, add map[string]string) error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	if s.left == nil {
		return ErrNotWritten
	}
	changes, ok := s.changes(set, remove, add)
	if !ok {
		return ErrNotWritten
	}
	for _, c := range changes {
		elements := s.left.elements[c.set.Name]
		if elements == nil {
			elements = make(map[string]string)
			s.left.elements[c.set.Name] = elements
		}
		for _, key := range c.remove {
			delete(elements, key)
		}
		maps.Copy(elements, c.add)
	}
	err := s.commit(changes)
	if err == nil {
		return nil
	}
	s.doubt = true // compared at the next opportunity
	if len(add) == 0 && errors.Is(err, unix.ENOENT) {
		if len(changes) == 1 {
			return nil
		}
		return s.put(s.source, s.left.elements) // the other family's set may still have the keys
	}
	if err := s.write(s.source, s.left.elements); err != nil {
		return err
	}
	s.repaired()
	return nil
}

// Gone reports whether the section was written and one of its tables is not there any more,
// as after `nft flush ruleset`. It is cheaper than Restore, which finds all damage.
func (s *Section) Gone() (bool, error) {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	if s.left == nil {
		return false, nil
	}
	var there []*nftables.Table
	err := s.keeper.exchange(func(c *lastingConn) (err error) {
		there, err = c.ListTables()
		return err
	})
	if err != nil {
		return false, fmt.Errorf("list tables: %w", err)
	}
	for _, want := range s.tables {
		if !slices.ContainsFunc(there, func(t *nftables.Table) bool { return t.Name == s.name && t.Family == want.Family }) {
			return true, nil
		}
	}
	return false, nil
}

// Remove deletes the section's tables; absent ones are no error. Restore keeps them absent.
func (s *Section) Remove() error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	if _, err := s.remove(); err != nil {
		return fmt.Errorf("delete nftables tables %s: %w", s.name, err)
	}
	return nil
}

// remove reports whether there was a table to delete. The keeper's lock is held.
func (s *Section) remove() (found bool, err error) {
	now, err := s.keeper.others()
	if err != nil && !lacksNFTables(err) {
		return false, err
	}
	have, err := s.read()
	if err != nil {
		return false, err
	}
	if found = len(have.parts) > 0; found {
		if err := s.keeper.replace(draft{section: s}); err != nil {
			return false, err
		}
	}
	s.left, s.removed, s.seen = nil, true, now
	return found, nil
}

// keepRemoved is Restore for a removed section. The keeper's lock is held.
func (s *Section) keepRemoved() error {
	if now, err := s.keeper.others(); err != nil || now == s.seen {
		return err
	}
	found, err := s.remove()
	if found {
		s.repaired()
	}
	return err
}

// Missing returns what the kernel has not of the tables, and the elements that it has.
// What is missing with its table, or its chain, is not listed. It changes nothing.
func (s *Section) Missing(tables []Table) ([]Part, Elements, error) {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	d, err := s.draft(tables, nil, s.keeper.ipv6.prefix)
	if err != nil {
		return nil, nil, err
	}
	have, err := s.read()
	if err != nil {
		return nil, nil, err
	}
	return have.missing(s.name, d.tables), have.elements, nil
}

// Restore repairs this section, as Keeper.Restore repairs all sections. It does nothing before the first Sync.
func (s *Section) Restore() error {
	s.keeper.mu.Lock()
	defer s.keeper.mu.Unlock()
	if s.left == nil {
		return nil
	}
	return s.restore()
}

func (s *Section) restore() error {
	now, err := s.keeper.others()
	if untouched := now == s.seen && !s.doubt; err != nil || untouched {
		return err
	}
	if !s.doubt { // Usually another program has changed only its own tables, so there is nothing to compile.
		have, err := s.read()
		if err != nil {
			return err
		}
		if s.isUndamaged(have) {
			s.seen = now
			return nil
		}
	}
	return s.put(s.source, s.left.elements)
}

// isUndamaged reports whether have equals what the section's last change left in the kernel.
func (s *Section) isUndamaged(have *state) bool {
	return reflect.DeepEqual(have.parts, s.left.parts) && len(s.difference(have.elements, s.left.elements)) == 0
}

// put is Sync; the keeper's lock is held.
func (s *Section) put(tables []Table, elements Elements) error {
	// What others change from now on makes it another number: compared again then.
	now, err := s.keeper.others()
	if err != nil {
		return err
	}
	d, err := s.draft(tables, elements, s.keeper.ipv6.prefix)
	if s.left == nil || err != nil {
		return s.write(tables, elements)
	}
	elements = d.elements
	have := s.left
	if s.doubt || now != s.seen {
		if have, err = s.read(); err != nil {
			return err
		}
	}
	intact := reflect.DeepEqual(have.parts, s.left.parts)
	damaged := have != s.left && !s.isUndamaged(have)
	same := s.differsOnlyInElements(d, have)
	if intact && same {
		err = s.commit(s.difference(have.elements, elements))
		if s.doubt = err != nil; err == nil {
			s.source, s.left, s.seen = tables, &state{parts: have.parts, sets: have.sets, elements: make(Elements)}, now
			maps.Copy(s.left.elements, elements)
		}
		damaged = damaged || err != nil // in this very moment
	}
	if !intact || s.doubt || !same {
		err = s.write(tables, elements)
	}
	if err == nil && damaged {
		s.repaired()
	}
	return err
}

// write replaces the section. If the kernel takes it only without IPv6, IPv6 is blocked.
func (s *Section) write(tables []Table, elements Elements) error {
	k := s.keeper
	d, err := s.draft(tables, elements, k.ipv6.prefix)
	if err == nil {
		if err := s.checkRestorable(d); err != nil {
			return err
		}
		err = k.write(k.ipv6, d)
	}
	if err != nil && k.ipv6.prefix.IsValid() && !errors.Is(err, ErrBusy) && k.blockIPv6(s, tables, elements, err) == nil {
		return nil
	}
	return err
}

// write replaces sections, which are drafted for ipv6, and reads what that has led to, by which
// damage is found later. If somebody else changed rules before they were read,
// both are done again: what that one left must not be taken for what was written.
func (k *Keeper) write(ipv6 ipv6State, drafts ...draft) error {
	for range writeTries {
		before, err := k.others()
		if err != nil {
			return err
		}
		for i, d := range drafts {
			drafts[i].baseline, err = k.baselineFor(d, before)
			d.section.doubt, d.section.removed = true, false
			if err != nil {
				return err
			}
		}
		if err := k.replaceStaged(drafts); err != nil {
			return err
		}
		k.ipv6 = ipv6
		left := make([]*state, len(drafts))
		for i, d := range drafts {
			if left[i], err = d.section.read(); err != nil {
				return err
			}
		}
		after, err := k.others()
		if err != nil {
			return err
		}
		if after == before {
			for i, d := range drafts {
				s := d.section
				s.source, s.tables, s.left, s.seen, s.doubt = d.source, d.tables, left[i], after, false
			}
			return nil
		}
	}
	return k.busy.fail(time.Now())
}

// difference returns the changes that turn the elements of the section's sets from have into want.
func (s *Section) difference(have, want Elements) (changes []setChange) {
	for _, t := range s.tables {
		for _, set := range t.Sets {
			if c := changeBetween(t.Family, set, have[set.Name], want[set.Name]); len(c.remove)+len(c.add) > 0 {
				changes = append(changes, c)
			}
		}
	}
	return changes
}

// differsOnlyInElements reports whether d can be written by changing single elements of the sets in have.
func (s *Section) differsOnlyInElements(d draft, have *state) bool {
	return reflect.DeepEqual(d.tables, s.tables) && s.sameRanges(have.elements, d.elements)
}

// sameRanges compares the sets whose elements do not change one by one: before Linux 5.18
// the kernel may take a new range for one that overlaps what the same transaction deletes.
func (s *Section) sameRanges(a, b Elements) bool {
	for _, t := range s.tables {
		for _, set := range t.Sets {
			if set.Ranges && !maps.Equal(a[set.Name], b[set.Name]) {
				return false
			}
		}
	}
	return true
}

// lacking are the elements of all that have has not, or with another value.
func lacking(have, all map[string]string) map[string]string {
	out := make(map[string]string)
	for key, value := range all {
		if v, ok := have[key]; !ok || v != value {
			out[key] = value
		}
	}
	return out
}
