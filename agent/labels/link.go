package labels

import (
	"slices"
	"strings"
)

// Link is an item of stellar.io/links. Inside the labelled container, Alias resolves to the same addresses as Name.
type Link struct{ Name, Alias string }

// setLinks parses the value of stellar.io/links. It ignores empty items, duplicates, and spaces around names. It also
// skips an item without an alias, because the plain name resolves even without a link.
func (w *Wish) setLinks(value string) *RejectError {
	w.Links = nil
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		name, alias, aliased := strings.Cut(item, ":")
		link := Link{Name: strings.TrimSpace(name), Alias: strings.TrimSpace(alias)}
		if !ValidName(link.Name) || aliased && !ValidName(link.Alias) {
			return Reject("label", "%s: %q is neither NAME nor NAME:ALIAS", Links, Printable(item))
		}
		if aliased && link.Alias != link.Name && !slices.Contains(w.Links, link) {
			w.Links = append(w.Links, link)
		}
	}
	return nil
}
