package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
)

// programTimeout bounds how long a program may take to list what there is.
const programTimeout = 10 * time.Second

// Missing is returned when a program is not installed.
type Missing struct{ Program string }

func (m Missing) Error() string { return m.Program + ": " + exec.ErrNotFound.Error() }

// Unwrap returns exec.ErrNotFound.
func (m Missing) Unwrap() error { return exec.ErrNotFound }

// Run runs a program that only lists in the namespace ns, -1 is the calling thread's, and
// returns what it printed. It finds programs also where a service's PATH does not lead.
func Run(ctx context.Context, ns int, program string, args ...string) ([]byte, error) {
	return start(ctx, ns, program, args...)()
}

// start is Run without the wait. The caller must call await once.
func start(ctx context.Context, ns int, program string, args ...string) (await func() ([]byte, error)) {
	path := findProgram(program)
	if path == "" {
		return func() ([]byte, error) { return nil, Missing{program} }
	}
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	var out, problems bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problems
	err := inside(ns, cmd.Start) // the child inherits the thread's namespace
	return func() ([]byte, error) {
		defer cancel()
		if err == nil {
			err = cmd.Wait()
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(problems.String()))
		}
		return out.Bytes(), nil
	}
}

// findProgram returns the path of a program, or "" if the program is not installed.
func findProgram(program string) string {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + program); err == nil {
			return path
		}
	}
	return ""
}

func inside(ns int, fn func() error) error {
	if ns < 0 {
		return fn()
	}
	return nsx.Do(netns.NsHandle(ns), fn)
}

// Sysctl reads a setting below net of the calling thread's namespace; ok is false where
// there is none.
func Sysctl(path string) (value string, ok bool) {
	data, err := os.ReadFile("/proc/sys/net/" + path)
	return strings.TrimSpace(string(data)), err == nil
}

func missing(err error) bool {
	_, ok := errors.AsType[Missing](err)
	return ok
}
