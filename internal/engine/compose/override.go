package compose

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// WriteServices writes the sections `services` and `jobs` of an override. linesOf returns the YAML lines for each entry.
// An entry without lines is omitted, so that the override stays valid if the user deletes that entry from the compose
// file.
func (p *Plan) WriteServices(b *bytes.Buffer, linesOf func(*Service) []string) {
	section := func(heading string, names []string) (isEmpty bool) {
		for _, name := range names {
			if lines := linesOf(p.services[name]); len(lines) > 0 {
				fmt.Fprintf(b, "%s  %s:\n    %s\n", heading, Key(name), strings.Join(lines, "\n    "))
				heading = ""
			}
		}
		return heading != ""
	}
	if isEmpty := section("services:\n", p.Services(nil, false)); isEmpty {
		b.WriteString("services: {}\n")
	}
	section("jobs:\n", p.jobs())
}

// LabelLines returns the YAML lines of a `labels` section, or nil if labels is empty.
func LabelLines(labels map[string]string) (lines []string) {
	if len(labels) > 0 {
		lines = append(lines, "labels:")
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		lines = append(lines, fmt.Sprintf("  %s: %s", Key(name), Value(labels[name])))
	}
	return lines
}

// Key quotes text as a YAML key. Go's quoting is safe here, because double-quoted YAML supports all of Go's escapes.
func Key(text string) string { return strconv.QuoteToASCII(text) }

// Value quotes text as a YAML value. It doubles each "$", because compose interpolates variables in values, though not
// in keys.
func Value(text string) string { return Key(strings.ReplaceAll(text, "$", "$$")) }

// List formats texts as a YAML sequence, and quotes each item with Value.
func List(texts []string) string {
	var items []string
	for _, text := range texts {
		items = append(items, Value(text))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
