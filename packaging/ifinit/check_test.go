package main

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestHiddenStatements(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]int{
		`if ok {}`:                                   0,
		`if err := f(); err != nil {}`:               0,
		`if v, ok := m[k]; ok { use(v) }`:            0,
		`if v, err = f(); err != nil {}`:             0,
		`if s.saveErr = f(); is(s.saveErr) {}`:       0,
		`switch v := f(); { case other: use(v) }`:    0,
		`switch err = f(); { case err != nil: }`:     0,
		`if all = append(all, r); r.IsValid() {}`:    1,
		`if name = trim(name); name == "" {}`:        1,
		`if v, ok = m[k]; !ok {}`:                    1,
		`if stderr = f(); stderr != "" {}`:           1,
		`if err = f(); other {}`:                     1,
		`if cancel(); err != nil {}`:                 1,
		`if n++; n > 1 {}`:                           1,
		`if v := f(); other { use(v) }`:              1,
		`if a {} else if b {} else if f(); c {}`:     1,
		`switch name = trim(name); { case name: }`:   1,
		`go func() { if f(); a { if g(); b {} } }()`: 2,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(hiddenStatements(file)); got != want {
			t.Errorf("%s: %d findings, want %d", code, got, want)
		}
	}
}
