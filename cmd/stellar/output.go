package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"stellar.io/stellar/api"
)

// Values of -o.
const (
	formatTable = "table"
	formatWide  = "wide" // a table with more columns
	formatJSON  = "json"
	formatName  = "name" // names only, one a line, as other commands take them
)

// none stands for an empty cell, so that each line has all its columns.
const none = "-"

// column is one column of a table of T.
type column[T any] struct {
	head     string
	wide     bool // only with -o wide
	cell     func(T) string
	optional bool // only if some row has a value
}

// listing says how a list of T is printed in every format.
type listing[T any] struct {
	kind    string // of the list in JSON
	columns []column[T]
	name    func(T) string
}

// print writes the items in the format of -o.
func (l listing[T]) print(a *app, w io.Writer, items []T) error {
	switch a.output {
	case formatJSON:
		return a.printResultJSON(w, l.kind, struct {
			Items []T `json:"items"`
		}{nonNil(items)})
	case formatName:
		for _, it := range items {
			if _, err := fmt.Fprintln(w, printable(l.name(it))); err != nil {
				return err
			}
		}
		return nil
	}
	l.columns = slices.DeleteFunc(slices.Clone(l.columns), func(c column[T]) bool {
		return c.optional && !slices.ContainsFunc(items, func(it T) bool { return c.cell(it) != "" })
	})
	tw := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	row := func(cell func(column[T]) string) {
		var cells []string
		for _, c := range l.columns {
			if !c.wide || a.output == formatWide {
				cells = append(cells, cell(c))
			}
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	if !a.noHeaders {
		row(func(c column[T]) string { return c.head })
	}
	for _, it := range items {
		row(func(c column[T]) string { return orNone(printable(c.cell(it))) })
	}
	return tw.Flush()
}

// field is one line of a single object.
type field struct{ key, value string }

// withField appends a field, unless its value is empty.
func withField(fields []field, key, value string) []field {
	if value == "" {
		return fields
	}
	return append(fields, field{key, value})
}

// printObject writes one object in the format of -o; v is its JSON form.
func printObject(a *app, w io.Writer, kind string, v any, name string, fields []field) error {
	switch a.output {
	case formatJSON:
		return a.printResultJSON(w, kind, v)
	case formatName:
		_, err := fmt.Fprintln(w, printable(name))
		return err
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, f := range fields {
		fmt.Fprintf(tw, "%s:\t%s\n", f.key, orNone(printable(f.value)))
	}
	return tw.Flush()
}

// envelope puts apiVersion and kind before the fields of v, which must be a
// struct.
func envelope(kind string, v any) ([]byte, error) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	fields := bytes.TrimSpace(buf.Bytes())[1:]
	head := fmt.Sprintf(`{"apiVersion":%q,"kind":%q`, api.Version, kind)
	if string(fields) != "}" {
		head += ","
	}
	return append([]byte(head), fields...), nil
}

func printJSON(w io.Writer, kind string, v any) error {
	data, err := envelope(kind, v)
	if err != nil {
		return err
	}
	return printIndented(w, data)
}

func printIndented(w io.Writer, data []byte) error {
	var out bytes.Buffer
	if err := json.Indent(&out, data, "", "  "); err != nil {
		return err
	}
	out.WriteByte('\n')
	_, err := w.Write(out.Bytes())
	return err
}

// printJSONLine writes one object of a stream as one line.
func printJSONLine(w io.Writer, kind string, v any) error {
	line, err := envelope(kind, v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(line, '\n'))
	return err
}

// printable keeps text that others wrote (labels, names) from moving the cursor
// or breaking a line.
func printable(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return !isText(r) }) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isText(r) {
			b.WriteRune(r)
			continue
		}
		q := strconv.QuoteRuneToASCII(r)
		b.WriteString(q[1 : len(q)-1])
	}
	return b.String()
}

// isText reports whether r is visible, a space, or one of the joiners that Persian, Indic scripts and emoji need.
func isText(r rune) bool { return unicode.IsGraphic(r) || unicode.Is(unicode.Join_Control, r) }

func orNone(s string) string { return cmp.Or(s, none) }

// nonNil makes JSON show an empty list as [], not null.
func nonNil[T any](list []T) []T { return append([]T{}, list...) }

// numberCell leaves the cell empty for 0, which is no valid index, id or size.
func numberCell(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

func addrCell(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

func prefixCell(p netip.Prefix) string {
	if !p.IsValid() {
		return ""
	}
	return p.String()
}

func timeCell(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.RFC3339)
}

// ageCell says how long ago t was, in the largest unit that fits: 5s, 3m, 2h, 4d.
func ageCell(now, t time.Time) string {
	if t.IsZero() {
		return ""
	}
	d := max(now.Sub(t), 0)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}

// idCell shortens the 64 digits that nerdctl and others give their containers to
// the twelve that people know them by.
func idCell(id string) string {
	if len(id) == 64 && strings.Trim(id, "0123456789abcdef") == "" {
		return id[:12]
	}
	return id
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
