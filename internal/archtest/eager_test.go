package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	errorVariable = regexp.MustCompile(`(^err|Err)$`)
	// errorGetter matches the functions that make or read an error, and do nothing else.
	errorGetter = regexp.MustCompile(`^(errors\.\w+|fmt\.Errorf|context\.Cause|error|.*\.Err)$`)
)

// eagerCalls returns the calls that cmp.Or evaluates although an earlier argument may be an error: those
// after an error variable, and those that take a context.
func eagerCalls(file *ast.File) (calls []*ast.CallExpr) {
	ast.Inspect(file, func(n ast.Node) bool {
		or, ok := n.(*ast.CallExpr)
		if !ok || types.ExprString(or.Fun) != "cmp.Or" {
			return true
		}
		afterError := false
		for i, arg := range or.Args {
			call, ok := arg.(*ast.CallExpr)
			if !ok {
				afterError = afterError || errorVariable.MatchString(types.ExprString(arg))
				continue
			}
			takesContext := slices.ContainsFunc(call.Args, func(a ast.Expr) bool { return strings.Contains(types.ExprString(a), "ctx") })
			if i > 0 && (afterError || takesContext) && !errorGetter.MatchString(types.ExprString(call.Fun)) {
				calls = append(calls, call)
			}
		}
		return true
	})
	return calls
}

// TestNoActionAfterError: Go evaluates all arguments, so cmp.Or(err, action()) runs the action after an error.
func TestNoActionAfterError(t *testing.T) {
	fset := token.NewFileSet()
	for _, p := range packages(t) {
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join("../..", strings.TrimPrefix(p.ImportPath, module), name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, call := range eagerCalls(file) {
				t.Errorf("%s: cmp.Or calls %s also after an error; write an if", fset.Position(call.Pos()), types.ExprString(call.Fun))
			}
		}
	}
}

func TestEagerCalls(t *testing.T) {
	t.Parallel()
	for arguments, want := range map[string]int{
		"err, d.create()": 1, "stop(ctx), start(ctx), refresh(ctx)": 2, "listErr, g.Wait()": 1,
		"err, ctx.Err()": 0, `err, errors.New("x")`: 0, "g.Wait(), err": 0, "name, id.Short()": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", fmt.Sprintf("package p; var _ = cmp.Or(%s)", arguments), 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(eagerCalls(file)); got != want {
			t.Errorf("cmp.Or(%s): %d calls, want %d", arguments, got, want)
		}
	}
}
