package nerdctl

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/testx/need"
)

// TestOneOffStopsAtAnError: when the inspection of its name fails, `run` creates no container.
func TestOneOffStopsAtAnError(t *testing.T) {
	need.Programs(t, "sh")
	stub := filepath.Join(t.TempDir(), "nerdctl")
	if err := os.WriteFile(stub, []byte("#!/bin/sh\necho \"$*\" >>\"$0.log\"\n[ \"$2\" != inspect ]\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	c := NewCompose(&engine.Env{Stdin: os.Stdin, Stdout: io.Discard, Stderr: io.Discard}, stub, []string{"run", "--rm", "job"})
	c.oneOff = c.newOneOff("shop")
	c.plan = newPlan(&compose.Project{Name: "shop", Services: map[string]compose.ServiceConfig{"job": {}}}, c.oneOff)
	err := c.emptyDeployment().runOneOff(t.Context())
	if calls, _ := os.ReadFile(stub + ".log"); err == nil || strings.Count(string(calls), "\n") != 1 { // no calls fail the test, too
		t.Errorf("got %v after the calls\n%s", err, calls)
	}
}
