package rules

import (
	"fmt"
	"maps"

	"stellar.io/stellar/internal/base/ula"
)

// ipv6State is a keeper's IPv6 configuration. The keeper generates IPv6 rules only while prefix is valid.
type ipv6State struct {
	prefix  ula.Prefix
	failure error // why IPv6 is blocked; prefix is zero then

	blocked    *Section // nil until OnIPv6Failure is called
	blockTable Table
}

// draft is the content of a section, ready for the kernel.
type draft struct {
	section        *Section
	source, tables []Table // the tables before and after compilation
	elements       Elements
	baseline       *baseline // set while the draft is written in place
}

func (s *Section) draft(source []Table, elements Elements, prefix ula.Prefix) (draft, error) {
	tables, err := compile(source, prefix)
	return draft{section: s, source: source, tables: tables, elements: withCounterparts(elements, source, tables, prefix)}, err
}

// changes returns the kernel updates that remove and add the given elements of the named set. If an IPv6 set is
// generated from that set, the result includes a matching update for the IPv6 set.
//
// The second result reports whether the section declares the set. The IPv6 counterpart of a PerFamily set counts as
// declared even while IPv6 is off.
func (s *Section) changes(name string, remove []string, add map[string]string) (changes []setChange, known bool) {
	if set, family, found := findSet(s.tables, name); found {
		changes = append(changes, setChange{family, set, remove, add})
	}
	for _, t := range s.source {
		for _, set := range t.Sets {
			known = known || set.PerFamily && IPv6Set(set.Name) == name
			if set.Name != name {
				continue
			}
			if family, ok := derived(set, s.source, s.tables); ok {
				c := setChange{family, Set{Name: IPv6Set(name)}, nil, set.mapElements(add, s.keeper.ipv6.prefix)}
				for _, key := range remove {
					c.remove = append(c.remove, set.mapKey(key, s.keeper.ipv6.prefix))
				}
				changes = append(changes, c)
			}
		}
	}
	return changes, known || len(changes) > 0
}

// OnIPv6Failure registers t as a fallback table. Section s contains t while IPv6 is blocked, and is empty otherwise.
//
// The keeper blocks IPv6 if the kernel rejects a change only because of its IPv6 rules. In one transaction, the keeper
// then applies the change, removes the IPv6 rules from all sections, and adds t. The change is reported as successful,
// but Keeper.IPv6 returns the kernel's error until the next SetIPv6.
func (k *Keeper) OnIPv6Failure(s *Section, t Table) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ipv6.blocked, k.ipv6.blockTable = s, t
}

// IPv6 returns the IPv6 prefix used to compile the tables. If IPv6 is blocked, the error gives the reason.
func (k *Keeper) IPv6() (ula.Prefix, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ipv6.prefix, k.ipv6.failure
}

// SetIPv6 recompiles all tables for an IPv6 prefix, or only for IPv4 if the prefix is zero. It rewrites all written
// sections in one transaction, so nothing changes if the kernel refuses any of them.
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

// blockIPv6 falls back to IPv4 after the kernel has refused a change to section s. In one transaction, it applies the
// change, removes the generated IPv6 rules from all sections, and installs the table that blocks IPv6 traffic. The
// caller holds k.mu.
func (k *Keeper) blockIPv6(s *Section, tables []Table, elements Elements, cause error) error {
	next := k.ipv6
	next.prefix, next.failure = ula.Prefix{}, fmt.Errorf("nftables table %s with IPv6: %w", s.name, cause)
	return k.switchIPv6(next, &draft{section: s, source: tables, elements: elements})
}

// switchIPv6 recompiles and rewrites all sections with a new IPv6 configuration. The optional draft supplies new tables
// and elements for one section, which are written in the same transaction. The caller holds k.mu.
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
				return !given // Generated IPv6 sets still hold addresses of the old prefix.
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
