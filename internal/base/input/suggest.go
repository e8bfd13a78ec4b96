package input

import "slices"

// maxSuggested bounds the work for a name that a request supplies. It is the length of the longest DNS name.
const maxSuggested = 253

// Suggest returns the hint for a name that was not found. If the name looks like a misspelling of one of the known
// names, the hint suggests that name. Otherwise Suggest returns fallback.
func Suggest(typed string, known []string, fallback string) string {
	if len(typed) > maxSuggested || slices.Contains(known, typed) {
		return fallback
	}
	if near := Nearest(typed, slices.Sorted(slices.Values(known))); near != "" {
		return "did you mean " + near + "?"
	}
	return fallback
}
