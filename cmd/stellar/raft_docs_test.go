package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestRaftCommandsAreExplained checks that one section of docs/cluster.md names each command below `stellar raft`.
func TestRaftCommandsAreExplained(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "\n## Raft commands\n")
	section, _, _ := strings.Cut(rest, "\n## ")
	root := (&app{stdin: os.Stdin, stdout: io.Discard, stderr: io.Discard, getenv: func(string) string { return "" }}).root()
	raft, _, err := root.Find([]string{"raft"})
	if err != nil || !raft.HasSubCommands() {
		t.Fatalf("stellar raft has no commands: %v", err)
	}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		if !strings.Contains(section, "`"+cmd.CommandPath()) {
			t.Errorf("the section \"Raft commands\" does not say when to use `%s`", cmd.CommandPath())
		}
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit(raft)
}
