package ident

import (
	"regexp"
	"strings"
	"testing"
)

func TestContainerd(t *testing.T) {
	t.Parallel()
	for s, want := range map[string]bool{
		"a": true, "A-b_c.1": true, "0": true, strings.Repeat("a", 76): true,
		"": false, "-a": false, "a-": false, "a--b": false, "a/b": false, "a b": false, "ä": false, strings.Repeat("a", 77): false,
	} {
		if got := Containerd(s); got != want {
			t.Errorf("%q: %v", s, got)
		}
	}
}

func TestName(t *testing.T) {
	for name, want := range map[string]bool{"stellar": true, "a.b-c_9": true, "9": true, "": false, ".": false, "-a": false, "a/b": false, "ä": false, "a b": false} {
		if Name(name, 64) != want {
			t.Errorf("%q: %t", name, !want)
		}
	}
}

// FuzzGrammar compares each function with its grammar as a regular expression.
func FuzzGrammar(f *testing.F) {
	name := regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	containerd := regexp.MustCompile(`^[A-Za-z0-9]+([._-][A-Za-z0-9]+)*$`)
	const label = `[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?`
	hostname := regexp.MustCompile(`^` + label + `(\.` + label + `)*$`)
	for _, s := range []string{
		"", "a", "a.b", "a..b", "a.", ".a", "a-", "a-.b", "a.-b", "a--b", "a_b", "_a", "aä", "a\xff", "a\n",
		strings.Repeat("a", 63), strings.Repeat("a", 64), strings.Repeat("a.", 126) + "a", strings.Repeat("a.", 126) + "aa",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := [3]bool{Name(s, 63), Containerd(s), Hostname(s)}
		want := [3]bool{name.MatchString(s), containerd.MatchString(s) && len(s) <= 76, hostname.MatchString(s) && len(s) <= 253}
		if got != want {
			t.Errorf("Name, Containerd and Hostname of %q are %v, want %v", s, got, want)
		}
	})
}
