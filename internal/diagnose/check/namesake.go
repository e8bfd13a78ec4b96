package check

import (
	"fmt"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
)

// maxNamesakeNotes is the maximum number of notes about namesakes that one node prints.
const maxNamesakeNotes = 10

// NamesakeNotes describes the ambiguous names in a node's connected networks. They are no findings, because hosts that
// were set up apart often use the same names without harm.
func NamesakeNotes(node string, all []zone.Ambiguity) (notes []string) {
	for _, a := range all[:min(len(all), maxNamesakeNotes)] {
		subject := fmt.Sprintf("on node %s, the name %s in network %s", node, strings.Join(a.Names, " or "), a.Network)
		if len(a.Stopped) == 0 {
			notes = append(notes, fmt.Sprintf("%s leads to any of these unrelated containers: %s; give the one that clients need a name of its own with the label stellar.io/aliases",
				subject, listNamesakes(a.Elsewhere)))
			continue
		}
		notes = append(notes, fmt.Sprintf("%s has no address, because it belongs to %s; start that container; if you remove it instead, the name leads after %.0f minutes to %s",
			subject, listNamesakes(a.Stopped), zone.RemovalGrace.Minutes(), listNamesakes(a.Elsewhere)))
	}
	if more := len(all) - maxNamesakeNotes; more > 0 {
		notes = append(notes, fmt.Sprintf("on node %s, further names are ambiguous (%d not shown); `stellar dns ls` lists all names", node, more))
	}
	return notes
}

func listNamesakes(all []zone.Namesake) string {
	var texts []string
	for _, n := range all[:min(len(all), maxNamedPerFinding)] {
		texts = append(texts, n.String())
	}
	if more := len(all) - len(texts); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(texts, ", "), more)
	}
	return strings.Join(texts, ", ")
}
