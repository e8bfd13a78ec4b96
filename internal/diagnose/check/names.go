package check

import (
	"fmt"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

const (
	maxNameConflicts   = 20 // the maximum number of findings about names
	maxNamedPerFinding = 4  // the maximum number of containers that one finding lists
)

// NameConflict is a DNS name that unrelated containers share. If Record is set, the conflict is instead between a
// container's name and that record of `stellar dns set`.
type NameConflict struct {
	Name       string
	Record     string
	Containers []string
}

func (j *judgement) nameConflicts() {
	for i, c := range j.f.NameConflicts[:min(len(j.f.NameConflicts), maxNameConflicts)] {
		who := strings.Join(c.Containers[:min(len(c.Containers), maxNamedPerFinding)], ", ")
		if more := len(c.Containers) - maxNamedPerFinding; more > 0 {
			who += fmt.Sprintf(" and %d more", more)
		}
		if more := len(j.f.NameConflicts) - maxNameConflicts; more > 0 && i == maxNameConflicts-1 {
			who += fmt.Sprintf(" (%d more conflicts are not shown)", more)
		}
		if c.Record != "" {
			j.warn(cause.NameShadowed, c.Name, fmt.Sprintf("the record %s of stellar dns set is shadowed by %s, a name of %s", c.Record, c.Name, who),
				"stellar dns rm "+c.Record)
			continue
		}
		j.warn(cause.NameShared, c.Name, fmt.Sprintf("unrelated containers share the name %s, so a client reaches any of them: %s", c.Name, who),
			"rename all but one of the containers")
	}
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
