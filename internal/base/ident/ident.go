// Package ident validates identifiers for the agent, the CLI and the CNI plugins. It uses no regular expressions,
// because the plugins would compile them at each start. Start reading at Name in ident.go.
package ident

import "strings"

func alphanumeric(c rune) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}

// Name reports whether s has 1 to limit letters, digits, '.', '-' and '_', and begins with a
// letter or digit.
func Name(s string, limit int) bool {
	illegal := func(c rune) bool { return !alphanumeric(c) && !strings.ContainsRune(".-_", c) }
	return s != "" && len(s) <= limit && alphanumeric(rune(s[0])) && !strings.ContainsFunc(s, illegal)
}

// Hostname reports whether s is a host name (RFC 1123).
func Hostname(s string) bool {
	for label := range strings.SplitSeq(s, ".") {
		if !Name(label, 63) || strings.Contains(label, "_") || strings.HasSuffix(label, "-") {
			return false
		}
	}
	return len(s) <= 253
}

// Containerd reports whether s is a valid containerd container ID or namespace. In addition to the rules of Name, a
// letter or digit must follow each separator.
func Containerd(s string) bool {
	for i, c := range s {
		if !alphanumeric(c) && (i+1 == len(s) || !alphanumeric(rune(s[i+1]))) {
			return false
		}
	}
	return Name(s, 76)
}
