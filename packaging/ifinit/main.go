// Command ifinit reports each if or switch statement that hides an unrelated statement before its semicolon. An if may
// only declare a variable that it tests, or assign an error that it tests. A switch may also declare variables for its cases.
//
// Its arguments are Go files, and it exits with status 1 if it reports anything. packaging/lint.sh runs it. The checks of
// golangci-lint cannot replace it: gocritic's initClause accepts every assignment, and noinlineerr forbids the usual
// `if err := f(); err != nil`.
package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
)

func main() {
	status := 0
	files := token.NewFileSet()
	for _, path := range os.Args[1:] {
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			status = 1
			continue
		}
		for _, statement := range hiddenStatements(file) {
			fmt.Printf("%s: move this statement to its own line; before the semicolon, only declare what the condition tests, or assign the error that it tests\n",
				files.Position(statement.Pos()))
			status = 1
		}
	}
	os.Exit(status)
}
