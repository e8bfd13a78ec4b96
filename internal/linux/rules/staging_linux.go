package rules

import (
	"errors"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Some kernels, such as Linux 5.10, activate a transaction's rules before the elements of its interval sets. If one
// transaction creates both a set and a rule that uses it, the rule briefly sees an empty set and gives packets the wrong
// verdict. An update in place that creates or recreates interval sets therefore takes three transactions:
//
//  1. Create temporary copies of the new sets. No rule uses the copies yet.
//  2. Apply the whole update, which also creates the real sets. The rules use the copies.
//  3. Point the rules at the real sets, and delete the copies.
//
// Only step 2 changes a verdict. If the process dies between two steps, the next process deletes the copies.
//
// A table that is missing, or too damaged to update in place, is written in one transaction.

// copySuffix ends the name of a set's temporary copy.
const copySuffix = "-next"

// setCopy is a temporary copy of an interval set.
type setCopy struct {
	Set
	table    *nftables.Table
	original string // the name of the real set
}

// replaceStaged is like replace, but takes the three steps above if a draft needs them. k.mu is held.
func (k *Keeper) replaceStaged(drafts []draft) error {
	i := slices.IndexFunc(drafts, func(d draft) bool { return len(d.planCopies()) > 0 })
	if i < 0 {
		return k.replace(drafts...)
	}
	err := k.applyWithCopies(drafts, i)
	if errors.Is(err, ErrRefused) {
		return k.replace(drafts...) // replace also tries to recreate the tables, and explains a refusal.
	}
	if err != nil {
		return err
	}
	d := drafts[i]
	have, err := d.section.read()
	if err != nil {
		return err
	}
	d.baseline = &baseline{state: have}
	return k.replace(d)
}

// applyWithCopies performs steps 1 and 2. It copies the sets of drafts[i], and writes the other drafts as they are.
func (k *Keeper) applyWithCopies(drafts []draft, i int) error {
	copies, staged := drafts[i].planCopies(), slices.Clone(drafts)
	staged[i] = drafts[i].usingCopies(copies)
	if err := k.createCopies(staged[i], copies); err != nil {
		return err
	}
	err := k.exchange(func(c *lastingConn) error { return k.replaceOn(c, staged) })
	if err != nil {
		_ = k.deleteCopies(drafts[i], copies) // If this fails too, the next change of a rule deletes the copies.
	}
	return err
}

// planCopies returns a copy for each non-empty interval set that the draft creates or recreates. It skips the tables
// that are missing or dormant.
func (d draft) planCopies() (copies []setCopy) {
	for _, want := range d.tables {
		table := &nftables.Table{Name: d.section.name, Family: want.Family}
		if d.baseline == nil || !d.baseline.hasActiveTable(table) {
			continue
		}
		_, added, _ := d.baseline.planSets(want, d.elements)
		for _, set := range added {
			if !set.Ranges || len(d.elements[set.Name]) == 0 {
				continue
			}
			c := setCopy{Set: set, table: table, original: set.Name}
			c.Name += copySuffix
			for d.baseline.sets[setID{want.Family, c.Name}] != "" { // Rules may still use the copy of an interrupted update.
				c.Name += copySuffix
			}
			copies = append(copies, c)
		}
	}
	return copies
}

// usingCopies returns the draft for step 2, with a baseline that already has the copies. It does not modify d.
func (d draft) usingCopies(copies []setCopy) draft {
	have := *d.baseline.state
	have.sets, have.elements = maps.Clone(have.sets), maps.Clone(have.elements)
	d.baseline = &baseline{&have, d.baseline.tables}
	d.tables, d.elements = slices.Clone(d.tables), maps.Clone(d.elements)
	newNames := map[string]string{}
	for _, c := range copies {
		newNames[c.original] = c.Name
		d.elements[c.Name], have.elements[c.Name] = d.elements[c.original], d.elements[c.original]
		have.sets[setID{c.table.Family, c.Name}] = definitionOf(c.forKernel())
		i := slices.IndexFunc(d.tables, func(t Table) bool { return t.Family == c.table.Family })
		d.tables[i].Sets = append(slices.Clip(d.tables[i].Sets), c.Set)
	}
	for i, t := range d.tables {
		d.tables[i].Chains = nil
		for _, chain := range t.Chains {
			chain.Rules = renameSets(chain.Rules, newNames)
			d.tables[i].Chains = append(d.tables[i].Chains, chain)
		}
	}
	return d
}

// renameSets returns a copy of compiled rules in which lookups use the new set names.
func renameSets(compiled []Rule, newNames map[string]string) (renamed []Rule) {
	for _, r := range compiled {
		r.code = slices.Clone(r.code)
		for i, instruction := range r.code {
			if l, ok := instruction.(*expr.Lookup); ok && newNames[l.SetName] != "" {
				changed := *l
				changed.SetName = newNames[l.SetName]
				r.code[i] = &changed
			}
		}
		renamed = append(renamed, r)
	}
	return renamed
}

func (k *Keeper) createCopies(staged draft, copies []setCopy) error {
	return k.transactCopies(staged, copies, func(recorder *nftables.Conn, c setCopy) error {
		return addSets(recorder, c.table, []Set{c.Set}, staged.elements)
	})
}

func (k *Keeper) deleteCopies(d draft, copies []setCopy) error {
	return k.transactCopies(d, copies, func(recorder *nftables.Conn, c setCopy) error {
		recorder.DelSet(&nftables.Set{Table: c.table, Name: c.Name})
		return nil
	})
}

// transactCopies calls queue for each copy, and commits the queued messages in one transaction.
func (k *Keeper) transactCopies(d draft, copies []setCopy, queue func(*nftables.Conn, setCopy) error) error {
	return k.exchange(func(conn *lastingConn) error {
		return k.transact(conn, []draft{d}, func(recorder *nftables.Conn) (err error) {
			for _, c := range copies {
				err = errors.Join(err, queue(recorder, c))
			}
			return err
		})
	})
}
