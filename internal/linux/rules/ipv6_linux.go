package rules

import (
	"fmt"
	"maps"

	"stellar.io/stellar/internal/base/ula"
)

// ipv6State says how a keeper compiles tables.
type ipv6State struct {
	prefix  ula.Prefix
	failure error // why IPv6 is blocked; prefix is zero then

	blocked    *Section // nil: OnIPv6Failure was not called
	blockTable Table
}

// draft is the content of a section, ready for the kernel.
type draft struct {
	section        *Section
	source, tables []Table // as given, and compiled
	elements       Elements
	baseline       *baseline // set while the draft is written in place
}

func (s *Section) draft(source []Table, elements Elements, prefix ula.Prefix) (draft, error) {
	tables, err := compile(source, prefix)
	return draft{section: s, source: source, tables: tables, elements: withCounterparts(elements, source, tables, prefix)}, err
}

// changes returns what a change of one set is for the kernel, and whether the section knows the set.
// A PerFamily counterpart is known also while IPv6 is off.
func (s *Section) changes(name string, remove []string, add map[string]string) (changes []setChange, known bool) {
	if _, family, found := findSet(s.tables, name); found {
		changes = append(changes, setChange{family, name, remove, add})
	}
	for _, t := range s.source {
		for _, set := range t.Sets {
			known = known || set.PerFamily && IPv6Set(set.Name) == name
			if set.Name != name {
				continue
			}
			if family, ok := derived(set, s.source, s.tables); ok {
				c := setChange{family, IPv6Set(name), nil, set.mapElements(add, s.keeper.ipv6.prefix)}
				for _, key := range remove {
					c.remove = append(c.remove, set.mapKey(key, s.keeper.ipv6.prefix))
				}
				changes = append(changes, c)
			}
		}
	}
	return changes, known || len(changes) > 0
}

// OnIPv6Failure names the section that has the table t while IPv6 is blocked, and nothing otherwise.
//
// IPv6 is blocked when the kernel refuses a change of a section, but takes it without IPv6. Then one
// transaction makes the change, removes the counterparts of all sections, and adds t. The change
// returns no error; IPv6 does, until the next SetIPv6.
func (k *Keeper) OnIPv6Failure(s *Section, t Table) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ipv6.blocked, k.ipv6.blockTable = s, t
}

// IPv6 returns the prefix that the tables are compiled for, or why IPv6 is blocked.
func (k *Keeper) IPv6() (ula.Prefix, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ipv6.prefix, k.ipv6.failure
}

// SetIPv6 has all tables compiled for a prefix; zero: for IPv4 alone. The sections that this
// keeper has written change in one transaction, so one that the kernel refuses changes nothing.
func (k *Keeper) SetIPv6(prefix ula.Prefix) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if prefix == k.ipv6.prefix && k.ipv6.failure == nil {
		return nil
	}
	next := k.ipv6
	next.prefix, next.failure = prefix, nil
	if err := k.switchIPv6(next, nil); err != nil {
		return fmt.Errorf("write nftables tables with IPv6 %s: %w", prefix, err)
	}
	return nil
}

// blockIPv6 writes a section without IPv6, after the kernel has refused it with IPv6. k.mu is held.
func (k *Keeper) blockIPv6(s *Section, tables []Table, elements Elements, cause error) error {
	next := k.ipv6
	next.prefix, next.failure = ula.Prefix{}, fmt.Errorf("nftables table %s with IPv6: %w", s.name, cause)
	return k.switchIPv6(next, &draft{section: s, source: tables, elements: elements})
}

// switchIPv6 writes all sections again; changed, unless it is nil, has new content for one. k.mu is held.
func (k *Keeper) switchIPv6(next ipv6State, changed *draft) error {
	var drafts []draft
	for _, s := range k.sections {
		var source []Table
		var elements Elements
		switch {
		case s == next.blocked && next.failure != nil:
			source = []Table{next.blockTable}
		case s == next.blocked:
		case changed != nil && s == changed.section:
			source, elements = changed.source, changed.elements
		case s.left != nil:
			source, elements = s.source, maps.Clone(s.left.elements)
			maps.DeleteFunc(elements, func(name string, _ map[string]string) bool {
				_, _, given := findSet(source, name)
				return !given // a counterpart, with addresses of the old prefix
			})
		default:
			continue
		}
		d, err := s.draft(source, elements, next.prefix)
		if err != nil {
			return fmt.Errorf("table %s: %w", s.name, err)
		}
		drafts = append(drafts, d)
	}
	if len(drafts) == 0 {
		k.ipv6 = next
		return nil
	}
	return k.write(next, drafts...)
}

// Unwritten returns the names of the sections that have no tables.
func (k *Keeper) Unwritten() (names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.sections {
		if s.left == nil || len(s.tables) == 0 {
			names = append(names, s.name)
		}
	}
	return names
}
