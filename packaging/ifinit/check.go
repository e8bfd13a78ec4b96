package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
)

// errorName matches the names that the project gives to errors, such as err, saveErr and s.err. Recognizing an error by
// its name saves type-checking the module once more.
var errorName = regexp.MustCompile(`\b(err|\w*Err)$`)

// hiddenStatements returns the init statements that break the rule. It returns none for a generated file.
func hiddenStatements(file *ast.File) (hidden []ast.Stmt) {
	if ast.IsGenerated(file) {
		return nil
	}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.IfStmt:
			if node.Init != nil && !setsTestedValue(node.Init, node.Cond) {
				hidden = append(hidden, node.Init)
			}
		case *ast.SwitchStmt:
			if node.Init != nil && !isDeclaration(node.Init) && !setsTestedValue(node.Init, node.Body) {
				hidden = append(hidden, node.Init)
			}
		}
	}
	return hidden
}

func isDeclaration(init ast.Stmt) bool {
	assignment, ok := init.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}

// setsTestedValue reports whether init declares a variable, or assigns an error, that the condition uses.
func setsTestedValue(init ast.Stmt, condition ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	return slices.ContainsFunc(assignment.Lhs, func(target ast.Expr) bool {
		name := types.ExprString(target)
		isAllowed := isDeclaration(init) || errorName.MatchString(name)
		return isAllowed && uses(condition, name)
	})
}

func uses(condition ast.Node, name string) bool {
	for node := range ast.Preorder(condition) {
		if expr, ok := node.(ast.Expr); ok && types.ExprString(expr) == name {
			return true
		}
	}
	return false
}
