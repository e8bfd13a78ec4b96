package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// commonInputs are the files that can change the result of every test.
var commonInputs = []string{"go.mod", "go.sum", "Makefile", "packaging/gotest.sh", "packaging/deps.sh"}

// inputs are the parts of the checkout that can change the result of one package's tests:
//
//   - the files of the package, and of the packages that it and its tests import;
//   - the programs that the tests build, with their imports;
//   - the files outside the package that the tests read.
//
// The last two are found in the string literals of the tests and of their helpers in internal/testx. A literal that only
// looks like a path makes a test run more often than needed, and does no other harm.
type inputs struct {
	module   *module
	tested   *pkg
	packages map[*pkg]bool
	prefixes []string // Each file whose path begins with one of these is an input.
}

func findInputs(m *module, tested *pkg) *inputs {
	in := &inputs{module: m, tested: tested, packages: map[*pkg]bool{}}
	for _, path := range slices.Concat([]string{tested.ImportPath}, tested.TestImports, tested.XTestImports) {
		in.addPackage(in.module.packages[path])
	}
	in.addLiterals(tested.tests)
	return in
}

// addPackage adds p and its imports. It ignores nil, which stands for a package of another module.
func (in *inputs) addPackage(p *pkg) {
	if p == nil || in.packages[p] {
		return
	}
	in.packages[p] = true
	for _, path := range p.Imports {
		in.addPackage(in.module.packages[path])
	}
	if strings.HasPrefix(p.dir, "internal/testx") {
		in.addLiterals(p.code)
	}
}

func (in *inputs) addLiterals(files []*ast.File) {
	for _, file := range files {
		for _, text := range literalsOf(file) {
			in.addPrograms(text)
			in.addPath(text)
		}
	}
}

// literalsOf returns the string literals of file, without its imports. It joins the arguments of a call such as
// filepath.Join("..", "..", "docs") into one path.
func literalsOf(file *ast.File) (texts []string) {
	joined := map[ast.Node]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			return false
		case *ast.CallExpr:
			var elements []string
			for _, arg := range n.Args {
				text, ok := stringValue(arg)
				if !ok || types.ExprString(n.Fun) != "filepath.Join" {
					break
				}
				elements, joined[arg] = append(elements, text), true
			}
			if len(elements) > 0 {
				texts = append(texts, strings.Join(elements, "/"))
			}
		case *ast.BasicLit:
			if text, ok := stringValue(n); ok && !joined[n] {
				texts = append(texts, text)
			}
		}
		return true
	})
	return texts
}

func stringValue(e ast.Expr) (text string, ok bool) {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return "", false
	}
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil
}

// addPrograms adds the package whose import path is text, or the main package whose directory is text. A text that ends
// in a slash or in "/..." names all main packages below it.
func (in *inputs) addPrograms(text string) {
	if text == "./" {
		return // Another literal has the rest of the name.
	}
	in.addPackage(in.module.packages[text])
	text = strings.TrimSuffix(text, "...")
	for _, p := range in.module.packages {
		for _, name := range []string{p.ImportPath, p.dir, "./" + p.dir} {
			isBelow := strings.HasSuffix(text, "/") && strings.HasPrefix(name, text)
			if p.Name == "main" && (name == text || isBelow) {
				in.addPackage(p)
			}
		}
	}
}

// addPath adds the files that text may name, if text is a relative path that leaves the tested package's directory.
func (in *inputs) addPath(text string) {
	if text == ".." {
		// The path is put together from elements, so it may lead anywhere.
		in.prefixes = append(in.prefixes, "")
		return
	}
	if !strings.HasPrefix(text, "../") {
		return
	}
	if wildcard := strings.IndexAny(text, "*?[% "); wildcard >= 0 {
		text = text[:wildcard]
	}
	prefix := filepath.Join(in.tested.dir, text)
	if prefix == "." {
		prefix = ""
	}
	in.prefixes = append(in.prefixes, prefix)
	// A program that is built by a relative path needs its imports too.
	in.addPrograms(prefix)
	in.addPrograms(prefix + "/")
}

// has reports whether the file at path, relative to the module's root, is an input.
func (in *inputs) has(path string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(path, prefix) }
	if slices.Contains(commonInputs, path) || slices.ContainsFunc(in.prefixes, hasPrefix) {
		return true
	}
	owner := in.module.ownerOf(path)
	isTestFile := strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/testdata/")
	return owner == in.tested || in.packages[owner] && !isTestFile
}

// ownerOf returns the package with the nearest directory above path, or nil.
func (m *module) ownerOf(path string) *pkg {
	for dir := filepath.Dir(path); dir != "."; dir = filepath.Dir(dir) {
		if p := m.packages[m.path+"/"+dir]; p != nil {
			return p
		}
	}
	return m.packages[m.path]
}
