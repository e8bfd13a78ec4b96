package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// follower is a command that goes on, and what it has printed.
type follower struct {
	cmd *exec.Cmd
	mu  sync.Mutex // guards out
	out bytes.Buffer
}

func (f *follower) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.out.Write(p)
}

func (f *follower) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.out.String()
}

// follow starts a command of the CLI that does not end by itself.
func (n *node) follow(args ...string) *follower {
	n.t.Helper()
	f := &follower{cmd: exec.Command(binary, append([]string{"-a", "unix://" + filepath.Join(n.dir, "run", "stellar.sock")}, args...)...)}
	f.cmd.Env = append(os.Environ(), raceOptions)
	f.cmd.Stdout, f.cmd.Stderr = f, f
	if err := f.cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = f.cmd.Process.Kill() })
	return f
}

func has(text string, want ...string) error {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("no %q in\n%s", w, text)
		}
	}
	return nil
}
