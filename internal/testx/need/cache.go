package need

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// trackMachine ties the test's cached result to the machine. packaging/gotest.sh sets the variable to a hash of the
// user, the kernel's version and the installed packages, and Go's test cache compares each variable that a test reads.
func trackMachine() { _ = os.Getenv("STELLAR_TEST_MACHINE") }

// Checkout is for a test whose child process reads the checkout, as go, make and the scripts do. It skips the test
// without Go, and ties the cached result to all source files. A call in TestMain has no effect on the cache.
func Checkout(t interface {
	TB
	Fatalf(format string, args ...any)
}) {
	t.Helper()
	Programs(t, "go")
	if err := trackCheckout(); err != nil {
		t.Fatalf("list the checkout: %v", err)
	}
}

// outputDirs are the directories of the checkout that hold no source.
var outputDirs = []string{".git", ".cache", "bin", "dist"}

// trackCheckout lists each source directory. Go's test cache then compares the size and the time of each file in it.
var trackCheckout = sync.OnceValue(func() error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	// The cache does not see unix.Open. After os.Open it would also compare the times of outputDirs.
	fd, err := unix.Open(root, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	dir := os.NewFile(uintptr(fd), root)
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	for _, name := range names {
		if !slices.Contains(outputDirs, name) {
			err = errors.Join(err, filepath.WalkDir(filepath.Join(root, name), func(_ string, _ fs.DirEntry, err error) error { return err }))
		}
	}
	return err
})

// ModuleRoot finds the checkout from the working directory, which `go test` sets to the package under test.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for start := dir; ; {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", fmt.Errorf("no go.mod above %s", start)
		}
		dir = parent
	}
}
