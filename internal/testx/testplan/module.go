package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// module is the parsed source of a Go module, as the build tags in GOFLAGS select it.
type module struct {
	root     string
	path     string          // This is the module path, such as stellar.io/stellar.
	packages map[string]*pkg // The key is the import path.
}

// pkg is a package of the module. The exported fields come from `go list`.
type pkg struct {
	ImportPath, Name, Dir              string
	GoFiles, TestGoFiles, XTestGoFiles []string
	Imports, TestImports, XTestImports []string

	dir         string // This is Dir, relative to the module's root.
	code, tests []*ast.File
}

// loadModule parses all packages of the module at root.
func loadModule(root string) (*module, error) {
	m := &module{root: root, packages: map[string]*pkg{}}
	path, err := m.goList("-m")
	if err != nil {
		return nil, err
	}
	m.path = strings.TrimSpace(string(path))
	list, err := m.goList("-json=ImportPath,Name,Dir,GoFiles,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports", "./...")
	if err != nil {
		return nil, err
	}
	for decoder := json.NewDecoder(bytes.NewReader(list)); decoder.More(); {
		p := &pkg{}
		if err := decoder.Decode(p); err != nil {
			return nil, fmt.Errorf("decode the output of go list: %w", err)
		}
		p.dir = filepath.Clean("." + strings.TrimPrefix(p.ImportPath, m.path))
		if p.code, err = parseFiles(p.Dir, p.GoFiles); err != nil {
			return nil, err
		}
		if p.tests, err = parseFiles(p.Dir, slices.Concat(p.TestGoFiles, p.XTestGoFiles)); err != nil {
			return nil, err
		}
		m.packages[p.ImportPath] = p
	}
	return m, nil
}

func parseFiles(dir string, names []string) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// tested returns the packages that match the patterns and have tests, in the order of the patterns.
func (m *module) tested(patterns []string) ([]*pkg, error) {
	list, err := m.goList(patterns...)
	if err != nil {
		return nil, err
	}
	var packages []*pkg
	for path := range strings.FieldsSeq(string(list)) {
		p := m.packages[path]
		if p == nil {
			return nil, fmt.Errorf("package %s is not in module %s", path, m.path)
		}
		if len(p.tests) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

// command prepares a program that runs in the module's root and prints to out.
func (m *module) command(out io.Writer, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = m.root, out, os.Stderr
	return cmd
}

// goList returns the output of `go list`.
func (m *module) goList(args ...string) ([]byte, error) {
	var out bytes.Buffer
	if err := m.command(&out, append([]string{"go", "list"}, args...)...).Run(); err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	return out.Bytes(), nil
}
