package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// onlyImport is a types.Importer that returns the same package for every import path.
type onlyImport struct{ pkg *types.Package }

func (i onlyImport) Import(string) (*types.Package, error) { return i.pkg, nil }

// mustList type-checks the sources of a public and an internal package, and returns the output of list for them. The
// public package imports the internal package as x.
func mustList(t *testing.T, public, internal string) []string {
	t.Helper()
	check := func(path, source string, imported *types.Package) *types.Package {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, source, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := (&types.Config{Importer: onlyImport{imported}}).Check(path, files, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return pkg
	}
	x := check("m/internal/x", "package x; "+internal, nil)
	return list([]*types.Package{check("m/p", `package p; import "m/internal/x"; `+public, x)})
}

func TestReachability(t *testing.T) {
	t.Parallel()
	const internal = "type T struct{ F bool }; type Outer struct{ In *T }; type Box[E any] struct{ V E }"
	for public, want := range map[string]bool{
		"type A struct{ D *x.T }":                    true,
		"type A = x.T":                               true,
		"type A interface{ M() x.T }":                true,
		"type A struct{ *b }; type b struct{ x.T }":  true,
		"type A int; func (*A) M(func(...x.T)) {}":   true,
		"var V map[string][1]chan struct{ D []x.T }": true,
		"var V map[x.T]int":                          true,
		"var V x.Outer":                              true,
		"var V x.Box[x.T]":                           true,
		"var v x.T":                                  false,
		"type A struct{ *A; d x.T }":                 false,
		"type A int; func (A) m(x.T) {}":             false,
	} {
		if got := slices.Contains(mustList(t, public, internal), "m/internal/x.T: field F bool"); got != want {
			t.Errorf("%s: exposes T.F = %t, want %t", public, got, want)
		}
	}
}

// TestChanges compares the tool's output before and after a change to a type. A breaking change must remove at least
// one output line. A compatible change must keep every line.
func TestChanges(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, before, after string
		breaks              bool
	}{
		{"removed field", "struct{ F, G int }", "struct{ F int }", true},
		{"changed field", "struct{ F int }", "struct{ F bool }", true},
		{"removed promoted field", "struct{ e }; type e struct{ F int }", "struct{ e }; type e struct{}", true},
		{"not comparable", "struct{}", "struct{ f []int }", true},
		{"removed method", "int; func (*T) M() {}", "int", true},
		{"pointer receiver", "int; func (T) M() {}", "int; func (*T) M() {}", true},
		{"not variadic", "func(...int)", "func([]int)", true},
		{"larger interface", "interface{ M() }", "interface{ M(); N() }", true},
		{"new members", "struct{ F int }", "struct{ F, G int }; func (T) M() {}", false},
		{"value receiver", "int; func (*T) M() {}", "int; func (T) M() {}", false},
		{"renamed parameter", "func(a int)", "func(b int)", false},
		{"unexported members", "struct{ f int }; func (T) m() {}", "struct{}", false},
	} {
		before, after := mustList(t, "var V x.T", "type T "+tt.before), mustList(t, "var V x.T", "type T "+tt.after)
		lost := slices.DeleteFunc(before, func(line string) bool { return slices.Contains(after, line) })
		if breaks := len(lost) > 0; breaks != tt.breaks {
			t.Errorf("%s: lost lines %q, want a break: %t", tt.name, lost, tt.breaks)
		}
	}
}
