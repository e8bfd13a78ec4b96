package main

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// skippedDir has one file for each package, with a line for each test that skipped itself in the package's last run.
// The files let a later `make test` name those tests too, although it does not run an unchanged package again.
const skippedDir = ".cache/skipped"

// logLine matches the output of t.Log and t.Skip, and captures the message.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// skipLog collects the skipped tests of a run, with their reasons.
type skipLog struct {
	dir         string
	lastMessage map[string]string // by a test's package and name
	lines       map[*pkg]string
}

func newSkipLog(root string) *skipLog {
	return &skipLog{dir: filepath.Join(root, skippedDir), lastMessage: map[string]string{}, lines: map[*pkg]string{}}
}

// add takes the next event of package p. It writes the package's file when the package ends.
func (l *skipLog) add(p *pkg, event testEvent) error {
	test := p.dir + " " + event.Test
	switch {
	case event.Action == "output":
		if match := logLine.FindStringSubmatch(event.Output); match != nil {
			l.lastMessage[test] = match[1]
		}
	case event.Test != "" && event.Action == "skip":
		l.lines[p] += fmt.Sprintf("  %s: %s\n", test, l.lastMessage[test])
	case event.Test == "" && (event.Action == "pass" || event.Action == "fail"):
		if err := os.MkdirAll(l.dir, 0o755); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(l.dir, p.fileName()), []byte(l.lines[p]), 0o644)
	}
	return nil
}

// printSkipped prints the skipped tests of each package's last run. It prints nothing if there are none.
func printSkipped(root string, out io.Writer) error {
	tree := os.DirFS(root)
	files, err := fs.Glob(tree, skippedDir+"/*")
	if err != nil {
		return err
	}
	var lines strings.Builder
	for _, file := range files {
		content, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		lines.Write(content)
	}
	if lines.Len() == 0 {
		return nil
	}
	_, err = fmt.Fprintf(out, "These tests did not run on this machine:\n%s", lines.String())
	return err
}
