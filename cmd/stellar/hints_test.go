//go:build !race

package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// computed stands for a part of a text that is known only at run time.
const computed = "‹›"

var (
	formatVerb = regexp.MustCompile(`%[-+#.\d\[\]]*[a-zA-Z]`)
	quotedCall = regexp.MustCompile("`(?:sudo )?stellar ([^`]+)`")
	// An unquoted command begins a text or follows punctuation, and ends at the next.
	bareCall   = regexp.MustCompile("(?:^|[:;] |\\(|sudo |then |&& )stellar ([a-z][^;,:()`|&>\n]*)")
	fencedText = regexp.MustCompile("(?s)```.*?```")
)

// TestSuggestedCommands: each `stellar …` in a hint, a message, a help text, an alert or the prose
// of a page is a command with these flags.
func TestSuggestedCommands(t *testing.T) {
	t.Parallel()
	count := 0
	check := func(where, text string, calls ...*regexp.Regexp) {
		for _, call := range calls {
			for _, m := range call.FindAllStringSubmatch(text, -1) {
				count++
				if err := parseSuggestion(m[1], call == quotedCall); err != nil {
					t.Errorf("%s: stellar %s: %v", where, m[1], err)
				}
			}
		}
	}
	root := filepath.Join("..", "..")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch name := filepath.Base(path); {
		case err != nil:
			return err
		case d.IsDir() && path != root && (name[0] == '.' || slices.Contains([]string{"testdata", "testx", "bin", "integration"}, name)):
			return filepath.SkipDir
		case strings.HasSuffix(name, "_test.go"), strings.HasSuffix(name, ".pb.go"), strings.HasSuffix(name, ".connect.go"), name == cliPage:
		case strings.HasSuffix(name, ".go"):
			return eachText(path, func(where, text string) {
				check(where, text, quotedCall, bareCall)
				checkServiceHint(t, where, text)
			})
		case slices.Contains([]string{".md", ".yaml", ".toml"}, filepath.Ext(name)):
			text, err := os.ReadFile(path)
			check(path, fencedText.ReplaceAllString(string(text), ""), quotedCall) // TestDocumentedCommands has the blocks
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if count < 400 {
		t.Errorf("only %d commands were found", count)
	}
	for _, bad := range []string{"endpoint ls -a", "endpoint ls --all", "cluster jion", "nothing", "node rm a b", "status -Z"} {
		if parseSuggestion(bad, true) == nil {
			t.Errorf("stellar %s is accepted", bad)
		}
	}
}

var systemdCommand = regexp.MustCompile(`\b(systemctl|journalctl) \S`)

// checkServiceHint fails if a text has a command of systemd. Such a command must be a hint.Command.
func checkServiceHint(t *testing.T, where, text string) {
	t.Helper()
	// These files run the commands or print them.
	for _, exempt := range []string{"/bugreport_host.go", "/provision/service.go", "/base/hint/", "/packaging/"} {
		if strings.Contains(where, exempt) {
			return
		}
	}
	isHelpExample := strings.HasPrefix(text, "  ")
	if !isHelpExample && systemdCommand.MatchString(text) {
		t.Errorf("%s: a host without systemd is told: %s", where, text)
	}
}

// eachText calls fn for each string of a Go file, with concatenations joined.
func eachText(path string, fn func(where, text string)) error {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	var visit func(ast.Node) bool
	var join func(ast.Expr) string
	join = func(e ast.Expr) string {
		if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return join(sum.X) + join(sum.Y)
		}
		if lit, ok := e.(*ast.BasicLit); ok {
			text, _ := strconv.Unquote(lit.Value) // empty for a number
			return formatVerb.ReplaceAllString(text, computed)
		}
		ast.Inspect(e, visit)
		return computed
	}
	visit = func(n ast.Node) bool {
		sum, isBinary := n.(*ast.BinaryExpr)
		if _, isLiteral := n.(*ast.BasicLit); !isLiteral && (!isBinary || sum.Op != token.ADD) {
			return true
		}
		fn(files.Position(n.Pos()).String(), join(n.(ast.Expr)))
		return false
	}
	ast.Inspect(file, visit)
	return nil
}

// parseSuggestion checks the command's name and flags; the values may be placeholders. If the end
// of the command is known, it also refuses surplus arguments.
func parseSuggestion(line string, delimited bool) error {
	if end := strings.IndexAny(line, "|>;&"); end >= 0 {
		line = line[:end]
	}
	args := strings.Fields(line)
	root := (&app{stdin: os.Stdin, stdout: io.Discard, stderr: io.Discard, getenv: func(string) string { return "" }}).root()
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.DisableFlagParsing {
		return err
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	if err := cmd.Flags().ParseAll(rest, func(*pflag.Flag, string) error { return nil }); err != nil {
		return err
	}
	left := cmd.Flags().Args()
	if len(left) == 0 || strings.Contains(left[0], computed) || left[0] == "…" || left[0] == "COMMAND" {
		return nil
	}
	if cmd.HasSubCommands() {
		return fmt.Errorf("%s has no command %q", cmd.CommandPath(), left[0])
	}
	if delimited && !acceptsMore(cmd, slices.DeleteFunc(left, func(arg string) bool { return arg == "…" })) {
		return errors.New("too many arguments")
	}
	return nil
}

// acceptsMore reports whether cmd takes args, perhaps with some that the text leaves out.
func acceptsMore(cmd *cobra.Command, args []string) bool {
	for range 3 {
		if cmd.ValidateArgs(args) == nil {
			return true
		}
		args = append(args, "more")
	}
	return false
}
