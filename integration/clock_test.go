package integration

import (
	bytes8 "encoding/binary" // binary is the one under test
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// shifted is the agent with a wall clock that the test moves (internal/testx/wallclock),
// built once.
var shifted = sync.OnceValues(func() (string, error) {
	dir := filepath.Dir(binary)
	root, err := filepath.Abs("..")
	if err != nil {
		return "", err
	}
	source := filepath.Join(dir, "wallclock.go")
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(root, "cmd", "stellar", "wallclock.go"): source}})
	if err == nil {
		err = os.WriteFile(source, []byte("package main\n\nimport _ \"stellar.io/stellar/internal/testx/wallclock\"\n"), 0o600)
	}
	if err == nil {
		err = os.WriteFile(source+".json", overlay, 0o600)
	}
	if err != nil {
		return "", err
	}
	path := binary + "-shifted"
	return path, buildAgent(path, "-overlay", source+".json")
})

func buildShifted(t *testing.T) string {
	t.Helper()
	path, err := shifted()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// clock gives the node's next agent a wall clock that set moves by whole seconds.
func (n *node) clock(bin string) (set func(time.Duration)) {
	n.t.Helper()
	file, script := filepath.Join(n.dir, "clock"), filepath.Join(n.dir, "agent")
	set = func(d time.Duration) {
		n.t.Helper()
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600) // never shortened: it is mapped
		if err != nil {
			n.t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(bytes8.NativeEndian.AppendUint64(nil, uint64(int64(d/time.Second)))); err != nil {
			n.t.Fatal(err)
		}
	}
	set(0)
	if err := os.WriteFile(script, []byte(fmt.Sprintf("#!/bin/sh\nSTELLAR_TEST_CLOCK=%s exec %s \"$@\"\n", file, bin)), 0o700); err != nil {
		n.t.Fatal(err)
	}
	n.build = script
	return set
}
