package main

import (
	"io"
	"slices"
	"strings"
	"testing"
)

// withoutReplica lists the commands that concern only this node, that need a leader for all they do, or that report the
// state of the node and of Raft themselves.
var withoutReplica = []string{
	"agent", "bugreport", "check", "cluster end-reclaim", "cluster init", "cluster join", "cluster leave", "cluster restore",
	"cluster token create", "cni", "compose", "dns serve", "docker connect", "docker disconnect", "docker revert", "endpoint attach",
	"endpoint detach", "endpoint inspect", "endpoint repair", "node add", "raft peers", "raft recover", "raft snapshot inspect",
	"raft snapshot restore", "raft stats", "service forget", "service rm", "status", "version", "wait", "web",
}

// TestEveryCommandHasAReplicaUse makes the author of a new command decide what it does without a leader.
func TestEveryCommandHasAReplicaUse(t *testing.T) {
	t.Parallel()
	a := &app{stdout: io.Discard, stderr: io.Discard}
	for _, cmd := range commandTree(a.root()) {
		if cmd.Annotations[isGroup] != "" {
			continue
		}
		if allNodes := cmd.Flags().Lookup("all-nodes"); allNodes != nil {
			if err := allNodes.Value.Set("true"); err != nil {
				t.Fatal(err)
			}
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "stellar ")
		listed := slices.ContainsFunc(withoutReplica, func(prefix string) bool { return strings.HasPrefix(path+" ", prefix+" ") })
		if uses := replicaUseOf(cmd, nil) != (replicaUse{}); uses == listed {
			t.Errorf("`stellar %s` must be either in replicaUseOf or in withoutReplica", path)
		}
	}
}
