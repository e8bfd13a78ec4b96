package broken

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Edit is one instruction of a caveat for keeping a fix: add lines to a file.
type Edit struct {
	Lines []string
	// Place names the file, and the section or the chain in it.
	Place string
	// Before is the rule that the lines must precede. If it is empty, they come last.
	Before string
}

var (
	addition = regexp.MustCompile("^add `(.*?)` to (.*?)(?:, before the rule `(.*)`|, after the chain's other rules)?$")
	nftPlace = regexp.MustCompile(`^the chain (\S+) of the table (\S+ \S+) `)
)

// ParseKeep returns the edits that a caveat asks for. It skips the instructions that give no lines.
func ParseKeep(keep string) (edits []Edit) {
	for instruction := range strings.SplitSeq(strings.ReplaceAll(keep, ", and add `", "\nadd `"), "\n") {
		if m := addition.FindStringSubmatch(instruction); m != nil {
			edits = append(edits, Edit{Lines: strings.Split(m[1], "` and `"), Place: m[2], Before: m[3]})
		}
	}
	return edits
}

// NFTTable returns the family and the name of the nftables table to which the lines belong, or "" for another kind of file.
func (e Edit) NFTTable() string {
	if m := nftPlace.FindStringSubmatch(e.Place); m != nil {
		return m[2]
	}
	return ""
}

// ApplyToRules returns a file of firewall rules with the edit's lines. The file has either the edit's nftables table, or the
// format of iptables-save with the edit's table last.
func (e Edit) ApplyToRules(file string) (string, error) {
	lines := strings.Split(file, "\n")
	sectionStart, sectionEnd := "*", "COMMIT"
	if m := nftPlace.FindStringSubmatch(e.Place); m != nil {
		sectionStart, sectionEnd = "chain "+m[1]+" {", "}"
	}
	start, next := -1, e.Before
	if next == "" {
		next = sectionEnd
	}
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), sectionStart) {
			start = i
		}
	}
	offset := slices.IndexFunc(lines[start+1:], func(line string) bool { return strings.TrimSpace(line) == next })
	if start < 0 || offset < 0 {
		return "", fmt.Errorf("%s has no line %q:\n%s", e.Place, next, file)
	}
	return strings.Join(slices.Insert(lines, start+1+offset, e.Lines...), "\n"), nil
}
