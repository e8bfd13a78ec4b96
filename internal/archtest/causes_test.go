package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// TestEveryCauseHasARow requires one row in cause.Kinds for each declared code, and for each status check that a component
// reports. TestDocumentation then requires the row's meaning.
func TestEveryCauseHasARow(t *testing.T) {
	fset := token.NewFileSet()
	declared := map[string]string{} // the values by qualified name, such as "cause.Kernel"
	var reported []ast.Expr
	for _, p := range packages(t) {
		dir := strings.TrimPrefix(p.ImportPath, module+"/")
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(root, strings.TrimPrefix(p.ImportPath, module), name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case dir == "internal/base/cause" && name == "code.go":
				addConstants(declared, file, "")
			case dir == "api":
				addConstants(declared, file, "Check")
			case matches(dir, "cmd/...", "internal/...") && !matches(dir, "internal/testx/..."):
				reported = append(reported, statusCheckNames(file)...)
			}
		}
	}
	if len(reported) < 50 {
		t.Fatalf("only %d places report a status check", len(reported))
	}

	rows := map[string]int{}
	for _, k := range cause.Kinds {
		rows[k.Code]++
	}
	isDeclared := map[string]bool{}
	for name, code := range declared {
		isDeclared[code] = true
		if rows[code] != 1 {
			t.Errorf("cause.Kinds has %d rows for %s, want 1", rows[code], name)
		}
	}
	for code := range rows {
		if !isDeclared[code] {
			t.Errorf("cause.Kinds has a row for %q, but no constant declares that code", code)
		}
	}
	for _, expr := range reported {
		name := types.ExprString(expr)
		// health.Backend, `status --watch` and package apifinding pass on a name that another place has chosen.
		isCopy := name == "name" || name == "was.Name" || name == "f.Code"
		hasRow := declared[name] != "" || isDeclared[strings.Trim(name, `"`)]
		if !isCopy && !hasRow {
			t.Errorf("%s: the status check %s needs a constant in internal/base/cause/code.go", fset.Position(expr.Pos()), name)
		}
	}
}

// addConstants adds the file's string constants whose names have the prefix.
func addConstants(values map[string]string, file *ast.File, prefix string) {
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 || !strings.HasPrefix(spec.Names[0].Name, prefix) {
			return true
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
			values[file.Name.Name+"."+spec.Names[0].Name] = strings.Trim(literal.Value, `"`)
		}
		return true
	})
}

// statusCheckNames returns the names in the file's literals of api.Check, and in its calls of a membership.AddCheck.
func statusCheckNames(file *ast.File) (names []ast.Expr) {
	addName := func(check ast.Expr) {
		literal, ok := check.(*ast.CompositeLit)
		if !ok {
			return
		}
		for _, element := range literal.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok && types.ExprString(field.Key) == "Name" {
				names = append(names, field.Value)
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if types.ExprString(n.Fun) == "add" && len(n.Args) >= 3 && isCheckState(n.Args[1]) {
				names = append(names, n.Args[0])
			}
		case *ast.CompositeLit:
			switch types.ExprString(n.Type) {
			case "api.Check":
				addName(n)
			case "[]api.Check":
				for _, element := range n.Elts {
					addName(element)
				}
			}
		}
		return true
	})
	return names
}

func isCheckState(expr ast.Expr) bool {
	text := types.ExprString(expr)
	return text == "api.OK" || text == "api.Warn" || text == "api.Err" || text == "state" || strings.HasSuffix(text, ".State")
}
