package archtest

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/project"
)

// placementUse matches the name of a placement's type, and a call that returns placements.
var placementUse = regexp.MustCompile(`\.Placement\b|\.Placements\(`)

// isMembershipField reports whether an expression names the field Joined or Up.
func isMembershipField(e ast.Expr) bool {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		qualifier, isName := selector.X.(*ast.Ident)
		if isName && qualifier.Name == "api" { // api.Up is not a field.
			return false
		}
		e = selector.Sel
	}
	name, ok := e.(*ast.Ident)
	return ok && (name.Name == "Joined" || name.Name == "Up")
}

// membershipUses returns the places where a file reads or sets a field named Joined or Up.
func membershipUses(file *ast.File) (places []token.Pos) {
	called := map[ast.Expr]bool{}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.CallExpr:
			called[n.Fun] = true
		case *ast.CompositeLit:
			places = append(places, membershipKeys(n)...)
		case *ast.SelectorExpr:
			if isMembershipField(n) && !called[n] {
				places = append(places, n.Pos())
			}
		}
	}
	return places
}

// membershipKeys returns the places where a literal of a placement or of its change sets the field Joined or Up. A
// literal whose type is elided may be such a literal too.
func membershipKeys(literal *ast.CompositeLit) (places []token.Pos) {
	if literal.Type != nil && !strings.Contains(types.ExprString(literal.Type), "Placement") {
		return nil
	}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok && isMembershipField(pair.Key) {
			places = append(places, pair.Pos())
		}
	}
	return places
}

// blindQuestions returns the places where a file builds a project without the other machines' placements. The answers of
// such a project only repeat the fields of one placement.
func blindQuestions(file *ast.File) (places []token.Pos) {
	for node := range ast.Preorder(file) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		function, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || !slices.Contains([]string{"Of", "On", "ForCommand", "ProjectOf"}, function.Sel.Name) {
			continue
		}
		if slices.ContainsFunc(call.Args, func(arg ast.Expr) bool { return types.ExprString(arg) == "nil" }) {
			places = append(places, call.Pos())
		}
	}
	return places
}

// projectMethods lists the exported methods of project.Project. Each must answer a question of its callers in full.
// Before you add a method, check that it is not a getter from which callers would build a rule of their own, such as
// "has this machine joined?" or "is the project up elsewhere?".
var projectMethods = []string{
	"Acceptance", "AcceptingJoin", "Change", "Connect", "ContainerVerdict", "CopiesOf", "ExternalNamesake", "FirstRecord", "Has", "HomeOf",
	"IsActive", "IsFirstJoin", "MarksJoin", "MayShareNetworks", "MaySplit", "Members", "NeedsJoin",
	"OnlyElsewhere", "OnlyGuestsElsewhere", "Peers", "RecordPredatesSplit", "Split", "StoppedDataOn", "Verdict", "WantsReplicaOn",
}

func TestProjectHasNoGetters(t *testing.T) {
	var methods []string
	for method := range reflect.TypeFor[project.Project]().Methods() {
		methods = append(methods, method.Name)
	}
	if diff := cmp.Diff(projectMethods, methods); diff != "" {
		t.Errorf("read the comment of projectMethods (-listed +found):\n%s", diff)
	}
}

// TestCopiedProjectRulesAreFound gives the checks of TestOneRuleForProjects some ways to copy a rule.
func TestCopiedProjectRulesAreFound(t *testing.T) {
	for statement, want := range map[string]int{
		"_ = p.Own.Joined": 1,
		"own.Up = true":    1,
		"_ = api.PlacementChange{Joined: isSplit}":    1,
		"_ = project.Of(p, nil).Split()":              1,
		"_ = file.ProjectOf(name, nil).Split()":       1,
		"_ = project.Of(p, all).Split(); engine.Up()": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+statement+"}", parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(membershipUses(file)) + len(blindQuestions(file)); got != want {
			t.Errorf("%s: got %d findings, want %d", statement, got, want)
		}
	}
}

// TestOneRuleForProjects keeps other packages from deciding which machines share a project. Such a decision needs the
// fields Joined and Up of a placement. The test goes by names, so it covers only the packages that handle placements.
func TestOneRuleForProjects(t *testing.T) {
	usesInOwner := 0
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module+"/")
		if matches(name, "api/...", "ipam/...") { // These packages transport and replicate the fields.
			continue
		}
		files := token.NewFileSet()
		handlesPlacements := slices.Contains(p.Imports, module+"/internal/project")
		var uses []token.Pos
		for _, base := range p.GoFiles {
			path := filepath.Join(root, name, base)
			text, readErr := os.ReadFile(path)
			file, err := parser.ParseFile(files, path, text, parser.SkipObjectResolution)
			if err := errors.Join(readErr, err); err != nil {
				t.Fatal(err)
			}
			handlesPlacements = handlesPlacements || placementUse.Match(text)
			uses = append(uses, slices.Concat(membershipUses(file), blindQuestions(file))...)
		}
		switch {
		case !handlesPlacements:
		case matches(name, "internal/project/..."):
			usesInOwner += len(uses)
		default:
			for _, place := range uses {
				t.Errorf("%s uses the field Joined or Up, or a project without placements; let internal/project decide instead", files.Position(place))
			}
		}
	}
	if usesInOwner == 0 {
		t.Error("the test does not even find the rule in internal/project")
	}
}
