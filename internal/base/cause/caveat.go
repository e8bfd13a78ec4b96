package cause

import (
	"slices"
	"strings"
)

// caveatIndent begins the line that has a fix's caveat. A fix itself has only one line.
const caveatIndent = "  "

// Reboot is the Until of a fix that changes only the running kernel.
const Reboot = "a reboot"

// Caveat says how long a fix lasts, and what it does beyond its cause. The zero value means that the fix lasts and does
// nothing else.
type Caveat struct {
	Until  string // the event that undoes the fix, such as Reboot
	Keep   string // the edit that makes the fix outlast that event; see AddTo
	Effect string // a clause that says what else the fix opens, stops or leaves behind
}

// Line returns the line that is printed below the fix, or "" for the zero value.
func (c Caveat) Line() string {
	if c == (Caveat{}) {
		return ""
	}
	return caveatIndent + "caveat: " + c.Text()
}

// Text returns the caveat as a sentence.
func (c Caveat) Text() string {
	var clauses []string
	if c.Until != "" {
		clauses = append(clauses, "the fix lasts only until "+c.Until)
	}
	if c.Keep != "" {
		clauses = append(clauses, "to keep it, "+c.Keep)
	}
	if c.Effect != "" {
		clauses = append(clauses, c.Effect)
	}
	return strings.Join(clauses, "; ")
}

// And returns a caveat that says what both caveats say.
func (c Caveat) And(other Caveat) Caveat {
	return Caveat{
		Until:  joinDistinct(c.Until, other.Until, " or "),
		Keep:   joinDistinct(c.Keep, other.Keep, ", and "),
		Effect: joinDistinct(c.Effect, other.Effect, "; "),
	}
}

func joinDistinct(first, second, separator string) string {
	parts := slices.DeleteFunc([]string{first, second}, func(s string) bool { return s == "" })
	return strings.Join(slices.Compact(parts), separator)
}

// AddTo returns the Keep of a fix whose lines belong in a file. place names the file, and the position in it if that matters.
func AddTo(place string, lines ...string) string {
	return "add `" + strings.Join(lines, "` and `") + "` to " + place
}

// Fix is a suggested fix with its caveat. A fix that needs no caveat is a plain string.
type Fix struct {
	Text   string
	Caveat Caveat
}

// Then returns a fix that runs the command of next after the command of f. It does not repeat an equal command.
func (f Fix) Then(next Fix) Fix {
	return Fix{Text: joinDistinct(f.Text, next.Text, " && "), Caveat: f.Caveat.And(next.Caveat)}
}

// String returns the fix, and its caveat on a second line. It is for the end of a text that has no field for a caveat, such
// as an error's hint.
func (f Fix) String() string { return joinDistinct(f.Text, f.Caveat.Line(), "\n") }

// CutCaveat splits a text that ends with Fix.String into its two lines. The second is empty if the fix has no caveat.
func CutCaveat(text string) (first, caveatLine string) {
	first, caveat, found := strings.Cut(text, "\n"+caveatIndent)
	if !found {
		return text, ""
	}
	return first, caveatIndent + caveat
}
