package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/progress"
)

// Timeouts of calls to the agent and to an engine.
const (
	CallTimeout = 10 * time.Second // for a single query
	WaitTimeout = 60 * time.Second // for a call that waits for a change
)

// Env gives an engine access to the CLI's terminal, environment and agent connection.
type Env struct {
	Stdin          *os.File
	Stdout, Stderr io.Writer
	Terminal       bool // Stdin and Stdout are terminals
	Getenv         func(string) string
	// Say prints a message, and Warn prints a warning. The text may be untrusted, because it can come from a file or
	// another program.
	Say, Warn func(format string, args ...any)
	// Progress shows a slow activity. Clear it before a child process writes to the terminal.
	Progress *progress.Line
	// Dial and Connect return a client for the agent. Connect also waits if the agent is still starting.
	Dial    func() (*client.Client, error)
	Connect func(context.Context) (*client.Client, error)

	// Confirm asks "Really ACTION?" and returns an error unless the answer is yes. Without a terminal, only --yes agrees.
	Confirm func(action string) error
	// DataDir returns the agent's data directory.
	DataDir func() string
	// DiscoverySockets returns the paths of the discovery sockets in the agent's run directory, without calling the agent.
	// It returns nil if that directory cannot be read.
	DiscoverySockets func() []string

	copies map[string]string // see Rereadable
}

// ConfirmAll asks the user to confirm all actions in a single prompt. It does nothing if the list is empty.
func (e *Env) ConfirmAll(actions []string) error {
	if len(actions) == 0 {
		return nil
	}
	return e.Confirm(strings.Join(actions, ", and "))
}

// ConnectOrDial is like Connect, but returns a client even if the agent does not start. It is for commands that can work
// without the agent.
func (e *Env) ConnectOrDial(ctx context.Context) (*client.Client, error) {
	if cl, err := e.Connect(ctx); err == nil {
		return cl, nil
	}
	return e.Dial()
}

// Rereadable returns a path from which the engine can read a file several times. Standard input and pipes are copied into
// memory, once per path. Any other path is returned unchanged. A file of more than limit bytes is refused.
func (e *Env) Rereadable(path string, limit int64) (string, error) {
	if copied, ok := e.copies[path]; ok {
		return copied, nil
	}
	text, err := input.Interruptible(func() ([]byte, error) {
		if path == "-" {
			return input.All(e.Stdin, limit)
		}
		return input.Bytes(path, limit)
	})
	switch {
	case errors.Is(err, input.ErrContent):
		return "", api.Errorf(api.CodeInvalid, "%w", err)
	case !isStream(path):
		return path, nil // The engine reports a file that cannot be read.
	case err != nil:
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	copied, err := MemoryFile(text)
	if e.copies == nil {
		e.copies = map[string]string{}
	}
	e.copies[path] = copied
	return copied, err
}

// isStream reports whether a read consumes the content of the file.
func isStream(path string) bool {
	if path == "-" || path == "/dev/stdin" {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) != 0
}

// MemoryFiles is the prefix of the paths that MemoryFile returns.
const MemoryFiles = "/proc/self/fd/"

// MemoryFile stores text in an in-memory file, and returns a path that this process and its descendants can open. Nothing is
// left on disk, even after a crash.
func MemoryFile(text []byte) (string, error) {
	fd, err := unix.MemfdCreate("stellar-compose", 0) // The descriptor is never closed, so that children inherit it.
	if err != nil {
		return "", fmt.Errorf("create a file in memory: %w", err)
	}
	path := fmt.Sprint(MemoryFiles, fd)
	return path, os.WriteFile(path, text, 0o600)
}

// Status returns the agent's status, without waiting for the agent to start.
func (e *Env) Status(ctx context.Context) (api.StatusReport, error) {
	cl, err := e.Dial()
	if err != nil {
		return api.StatusReport{}, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return cl.Status(ctx)
}
