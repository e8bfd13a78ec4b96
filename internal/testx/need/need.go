// Package need skips tests whose requirements are missing, so that `go test ./...` passes for any user. In CI, the
// Makefile turns every skip into a failure. Only tests use the package.
//
// Go's test cache sees the files and variables that a test reads, but not the kernel or what a child process reads.
// This package adds both to the cache's key, so that `make test` repeats each test whose result can differ.
package need

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"
)

// TB is the part of testing.TB that this package uses.
type TB interface {
	Helper()
	Skipf(format string, args ...any)
}

// Root skips the test unless it runs as root and can create network and mount namespaces. In an unprivileged container,
// even root cannot.
func Root(t TB) {
	t.Helper()
	trackMachine()
	if err := privileged(); err != nil {
		t.Skipf("needs root (run `sudo make test`): %v", err)
	}
}

var privileged = sync.OnceValue(func() error {
	if uid := os.Geteuid(); uid != 0 {
		return fmt.Errorf("running as user %d", uid)
	}
	// Use a child process, so that no thread of the test is left in another namespace.
	cmd := exec.Command("/dev/null/probe")
	cmd.SysProcAttr = &unix.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS}
	// The path cannot exist: ENOTDIR comes from execve, after clone has succeeded.
	if err := cmd.Run(); !errors.Is(err, unix.ENOTDIR) {
		return fmt.Errorf("create namespaces: %w", errors.Unwrap(err))
	}
	return nil
})

// Programs skips the test unless each program is on PATH. A name with a slash is a path.
func Programs(t TB, names ...string) {
	t.Helper()
	trackMachine()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs the program %s (run `sudo make deps`)", name)
		}
	}
}

// Files skips the test unless each path exists.
func Files(t TB, paths ...string) {
	t.Helper()
	trackMachine()
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			t.Skipf("needs %s: %v", path, errors.Unwrap(err))
		}
	}
}
