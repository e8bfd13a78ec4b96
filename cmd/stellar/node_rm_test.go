package main

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestDeadNamesake(t *testing.T) {
	t.Parallel()
	node := func(id, status string) api.Node { return api.Node{Name: "home", ID: id, Status: status} }
	removed := node("old", api.NodeRemoved)
	for _, status := range []string{api.NodeReady, api.NodeDraining, api.NodeJoining} {
		if got, err := deadNamesake([]api.Node{node("new", status), removed}); got.ID != removed.ID || err != nil {
			t.Errorf("beside a member that is %s: got %q, %v", status, got.ID, err)
		}
	}
	for _, status := range []string{api.NodeLost, api.NodeUnknown, api.NodeRemoved} {
		_, err := deadNamesake([]api.Node{node("new", status), removed})
		refusal, ok := errors.AsType[*api.Error](err)
		if !ok {
			t.Fatalf("beside a node that is %s: %v", status, err)
		}
		for _, command := range []string{"`stellar node rm old --force --dead`", "`stellar node rm new --force --dead`"} {
			if !strings.Contains(refusal.Hint, command) {
				t.Errorf("beside a node that is %s, the hint lacks %s: %s", status, command, refusal.Hint)
			}
		}
	}
}
