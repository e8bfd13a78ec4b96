package input

import "strings"

// Nearest returns the one of the names that was probably meant by what a person typed:
// other case, or at most two letters added, missing, exchanged or wrong, and no more
// than a third of them. "" means that none is near.
func Nearest(typed string, names []string) string {
	best, near := "", min(2, len(typed)/3)+1
	for _, name := range names {
		if strings.EqualFold(typed, name) {
			return name
		}
		if d := distance(strings.ToLower(typed), strings.ToLower(name)); d < near {
			best, near = name, d
		}
	}
	return best
}

// distance counts the letters to add, take, replace or swap with their neighbours that
// make b of a.
func distance(a, b string) int {
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			rows[i][j] = min(rows[i-1][j]+1, rows[i][j-1]+1, rows[i-1][j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(a)][len(b)]
}
