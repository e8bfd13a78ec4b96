package input

import "slices"

// maxSuggested is the maximum length of a name for which Suggest looks for a match. It limits the work that a request
// can cause. The value is the maximum length of a DNS name.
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
