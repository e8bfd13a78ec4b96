package compose

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// WriteServices writes the key `services`, with the lines of each service below its name. It leaves out a service
// without lines, so that the user can remove that from the file.
func (p *Plan) WriteServices(b *bytes.Buffer, linesOf func(*Service) []string) {
	heading := "services:\n"
	for _, name := range slices.Sorted(maps.Keys(p.services)) {
		if lines := linesOf(p.services[name]); len(lines) > 0 {
			fmt.Fprintf(b, "%s  %s:\n    %s\n", heading, Key(name), strings.Join(lines, "\n    "))
			heading = ""
		}
	}
	if heading != "" {
		b.WriteString("services: {}\n")
	}
}

// LabelLines returns the key `labels` with its entries, or nothing for none.
func LabelLines(labels map[string]string) (lines []string) {
	if len(labels) > 0 {
		lines = append(lines, "labels:")
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		lines = append(lines, fmt.Sprintf("  %s: %s", Key(name), Value(labels[name])))
	}
	return lines
}

// Key quotes text. YAML's double-quoted style has all of Go's escapes.
func Key(text string) string { return strconv.QuoteToASCII(text) }

// Value quotes text and protects it from compose's substitution of variables, which skips keys.
func Value(text string) string { return Key(strings.ReplaceAll(text, "$", "$$")) }

// List is Value for a sequence.
func List(texts []string) string {
	var items []string
	for _, text := range texts {
		items = append(items, Value(text))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
