package check

import (
	"fmt"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	maxNameConflicts = 20 // the maximum number of findings about names
	maxNameNotes     = 10 // the maximum number of notes about names
)

// NameConflict is a name that gives a container no address, or that shadows a record.
type NameConflict = zone.Conflict

func (j *judgement) nameConflicts() {
	all := slices.DeleteFunc(slices.Clone(j.f.NameConflicts), func(c NameConflict) bool { return c.IsExpected })
	for i, c := range all[:min(len(all), maxNameConflicts)] {
		if more := len(all) - maxNameConflicts; more > 0 && i == maxNameConflicts-1 {
			c.Problem += fmt.Sprintf(" (%d more conflicts are not shown)", more)
		}
		code := cause.NameShared
		if c.Record != "" {
			code = cause.NameShadowed
		}
		j.warn(code, c.Name, c.Problem, c.Fix)
	}
}

// NameNotes describes the conflicts that are no findings, because they usually do no harm.
func NameNotes(conflicts []NameConflict) (notes []string) {
	all := slices.DeleteFunc(slices.Clone(conflicts), func(c NameConflict) bool { return !c.IsExpected })
	for _, c := range all[:min(len(all), maxNameNotes)] {
		notes = append(notes, c.Problem+"; if a client needs that name: "+c.Fix)
	}
	if more := len(all) - maxNameNotes; more > 0 {
		notes = append(notes, fmt.Sprintf("%d more names have no address for some containers; `stellar dns ls` lists all names", more))
	}
	return notes
}

// ambiguousRecords warns of the records whose targets have namesakes, up to a limit.
func (j *judgement) ambiguousRecords() {
	all := j.f.RecordWarnings
	for i, f := range all[:min(len(all), maxNameConflicts)] {
		if more := len(all) - maxNameConflicts; more > 0 && i == maxNameConflicts-1 {
			f.Message += fmt.Sprintf(" (%d more records are not shown)", more)
		}
		j.report(f)
	}
}
