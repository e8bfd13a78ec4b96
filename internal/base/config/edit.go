package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/input"
)

// Set changes one key in the text of a configuration file, and preserves the other lines. key includes its table, as in
// "web.listen". A list value is separated by commas. If text is empty, Set starts from DefaultFile. It fails unless the
// result is a valid configuration.
func Set(text, key, value string) (string, error) {
	key = strings.ToLower(strings.TrimSpace(key))
	literal, err := literalOf(key, strings.TrimSpace(value))
	if err != nil {
		return "", err
	}
	if text == "" {
		text = DefaultFile()
	}
	data, err := input.Text([]byte(text))
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
	text = strings.Join(withSetting(lines, settings(data), key, literal), "\n") + "\n"
	cfg := DefaultConfig()
	if err := Decode("the changed file", []byte(text), &cfg); err != nil {
		return "", err
	}
	return text, cfg.Validate()
}

// withSetting replaces the lines that set key, or adds a new line to the key's table.
func withSetting(lines []string, present []setting, key, literal string) []string {
	if i := slices.IndexFunc(present, func(s setting) bool { return strings.EqualFold(s.path, key) }); i >= 0 {
		first := present[i].line - 1
		written, _, _ := strings.Cut(lines[first], "=")
		return slices.Replace(lines, first, first+linesOfSetting(lines[first:]), strings.TrimRight(written, " \t")+" = "+literal)
	}
	table, name, inTable := strings.Cut(key, ".")
	if !inTable {
		return slices.Insert(lines, 0, key+" = "+literal)
	}
	header := regexp.MustCompile(`(?i)^\s*\[\s*` + regexp.QuoteMeta(table) + `\s*\]`)
	if i := slices.IndexFunc(lines, header.MatchString); i >= 0 {
		return slices.Insert(lines, i+1, name+" = "+literal)
	}
	return append(lines, "", "["+table+"]", name+" = "+literal)
}

// linesOfSetting returns how many lines the first setting spans. A list or a string may span several lines.
func linesOfSetting(lines []string) int {
	for count := 1; count <= len(lines); count++ {
		if parsed := settings([]byte(strings.Join(lines[:count], "\n") + "\n")); len(parsed) > 0 {
			return count
		}
	}
	return 1
}

// literalOf formats value as a TOML literal of the key's type.
func literalOf(key, value string) (string, error) {
	keys, err := Keys()
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(keys, func(k Key) bool { return k.Path() == key }) {
		return "", fmt.Errorf("unknown key %q%s", key, meant(key))
	}
	switch field, _ := fieldOf(reflect.TypeFor[Config](), key); field.Kind() {
	case reflect.Bool:
		on, known := map[string]bool{"true": true, "on": true, "false": false, "off": false}[strings.ToLower(value)]
		if !known {
			return "", errors.New(key + " must be true or false")
		}
		return strconv.FormatBool(on), nil
	case reflect.Int, reflect.Uint16:
		n, err := strconv.Atoi(value)
		if err != nil {
			return "", errors.New(key + " must be a number")
		}
		return strconv.Itoa(n), nil
	case reflect.Slice:
		var items []string
		for _, item := range strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' }) {
			items = append(items, strconv.Quote(item))
		}
		return "[" + strings.Join(items, ", ") + "]", nil
	}
	return strconv.Quote(value), nil
}
