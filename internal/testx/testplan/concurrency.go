package main

import (
	"go/ast"
	"path"
	"slices"
	"strings"
)

// symbol is a top-level declaration of the module. The methods of a type are a part of the type's symbol.
type symbol struct{ pkg, name string }

// referenceGraph says which symbols each symbol names, and which symbols have concurrent code.
//
// The graph is built from syntax alone, and errs toward the race detector. A reference to a type reaches all its
// methods, which covers calls through interfaces. A local variable counts as the top-level symbol of the same name.
type referenceGraph struct {
	references map[symbol][]symbol
	concurrent map[symbol]bool
}

func newReferenceGraph(m *module) *referenceGraph {
	g := &referenceGraph{references: map[symbol][]symbol{}, concurrent: map[symbol]bool{}}
	for _, p := range m.packages {
		for _, file := range slices.Concat(p.code, p.tests) {
			imports := importsByName(m, file)
			for _, decl := range file.Decls {
				for _, name := range declaredNames(decl) {
					g.add(symbol{p.ImportPath, name}, decl, imports)
				}
			}
		}
	}
	return g
}

// needsRace reports for each test of p whether the race detector can find something in it.
//
// That holds for all tests if p itself has or uses concurrent code. Otherwise it holds for the tests that start goroutines
// or use concurrent code of another package. t.Parallel alone does not count, because packages keep no state.
func (g *referenceGraph) needsRace(p *pkg) map[string]bool {
	shared := []string{"TestMain", "init"}
	for _, file := range p.code {
		for _, decl := range file.Decls {
			shared = append(shared, declaredNames(decl)...)
		}
	}
	allNeedRace := g.reachesConcurrency(p, shared...)
	tests := map[string]bool{}
	for _, name := range p.testNames() {
		tests[name] = allNeedRace || g.reachesConcurrency(p, name)
	}
	return tests
}

// reachesConcurrency reports whether one of p's named symbols has concurrent code, or refers to a symbol that reaches some.
func (g *referenceGraph) reachesConcurrency(p *pkg, names ...string) bool {
	var queue []symbol
	for _, name := range names {
		queue = append(queue, symbol{p.ImportPath, name})
	}
	seen := map[symbol]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if g.concurrent[s] {
			return true
		}
		if !seen[s] {
			seen[s] = true
			queue = append(queue, g.references[s]...)
		}
	}
	return false
}

// add records the references and the concurrent code of node as a part of the symbol from.
func (g *referenceGraph) add(from symbol, node ast.Node, imports map[string]string) {
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt, *ast.ChanType, *ast.SelectStmt:
			g.concurrent[from] = true
		case *ast.Ident:
			g.references[from] = append(g.references[from], symbol{from.pkg, n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
				to := symbol{imports[x.Name], n.Sel.Name}
				g.references[from] = append(g.references[from], to, symbol{to.pkg, "init"})
				g.concurrent[from] = g.concurrent[from] || isConcurrentLibrary(to)
			}
			// The selected name is a field, a method or an imported name, so only the operand can be a local symbol.
			g.add(from, n.X, imports)
			return false
		}
		return true
	})
}

// isConcurrentLibrary reports whether a name from outside the module is a lock, or runs its caller's code in another
// goroutine. A library with a blocking server needs no entry, because a test starts that server in a goroutine.
func isConcurrentLibrary(s symbol) bool {
	switch s.pkg {
	case "sync":
		return !strings.HasPrefix(s.name, "Once") && s.name != "Pool"
	case "time", "context":
		return s.name == "AfterFunc"
	case "net/http/httptest":
		return strings.HasSuffix(s.name, "Server")
	case "sync/atomic", "testing/synctest", "github.com/hashicorp/raft":
		return true
	}
	return strings.HasPrefix(s.pkg, "golang.org/x/sync/")
}

// importsByName maps the names under which file knows its imports to their paths.
func importsByName(m *module, file *ast.File) map[string]string {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		importPath := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(importPath)
		if spec.Name != nil {
			name = spec.Name.Name
		} else if p := m.packages[importPath]; p != nil {
			name = p.Name
		}
		imports[name] = importPath
	}
	return imports
}

// declaredNames returns the names of the symbols that decl belongs to.
func declaredNames(decl ast.Decl) (names []string) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if decl.Recv == nil {
			return []string{decl.Name.Name}
		}
		// The first identifier of a receiver such as *tree[K, V] is the type's name.
		for n := range ast.Preorder(decl.Recv.List[0].Type) {
			if name, ok := n.(*ast.Ident); ok {
				return []string{name.Name}
			}
		}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "_" })
}
