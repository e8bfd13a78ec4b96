package check

import (
	"fmt"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// Override is a record of `stellar dns set` under the user's own domain.
type Override struct {
	Name, Target string
	// TargetMissing is true if Target is a name in the cluster, and no running container has that name.
	TargetMissing bool
	// Network is set if a network has the name of the record's last label. The record then overrides nothing.
	Network string
}

// suspendedOverrides warns of the overrides that a network has suspended, because their clients get the public address
// again. A record of the form NAME.NETWORK gets no warning: it was probably set for that network in advance.
func (j *judgement) suspendedOverrides() {
	reported := 0
	for _, o := range j.f.Overrides {
		isForNetwork := strings.Count(o.Name, ".") == 1
		if o.Network == "" || isForNetwork || reported == maxNameConflicts {
			continue
		}
		reported++
		j.warn(cause.NameShadowed, o.Name,
			fmt.Sprintf("clients get the public address of %s in place of its record, because names that end with .%s now belong to the network %[2]s", o.Name, o.Network),
			fmt.Sprintf("give the network another name, or remove the record: stellar dns rm '%s'", o.Name))
	}
}

// OverrideNotes returns a note for each override whose target is missing, up to a limit.
func OverrideNotes(overrides []Override) (notes []string) {
	for _, o := range overrides {
		if o.TargetMissing && len(notes) < maxNameConflicts {
			notes = append(notes, fmt.Sprintf("%s has no address for containers and clients, because no running container has the name %s; "+
				"start that container, or remove the record: stellar dns rm '%[1]s'", o.Name, o.Target))
		}
	}
	return notes
}
