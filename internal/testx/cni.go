package testx

import (
	"os"
	"path/filepath"
	"strings"

	"stellar.io/stellar/internal/testx/need"
)

const (
	envCNI     = "STELLAR_CNI_TOOLS"
	dirCNI     = ".cache/cni-1.9.1"
	envNerdctl = "STELLAR_NERDCTL"
	dirNerdctl = ".cache/nerdctl-2.4.2"
)

// envPackagedOnly, set by `make test`, limits tests to the programs that it installs.
const envPackagedOnly = "STELLAR_TEST_PACKAGED_ONLY"

// needCIProgram fails a test of `make test` that needs a program of `make ci-deps`. It would
// pass where that program happens to be present, and skip on a new machine.
func needCIProgram(t TB, program string) {
	t.Helper()
	if os.Getenv(envPackagedOnly) != "" {
		t.Fatalf("`make test` does not install %s: leave this test to CI (CONTRIBUTING.md)", program)
	}
}

// Nerdctl returns the path of nerdctl, as `make deps` builds it, or skips the test.
func Nerdctl(t TB) string {
	t.Helper()
	needCIProgram(t, "nerdctl")
	path := cached(t, envNerdctl, filepath.Join(dirNerdctl, "nerdctl"))
	need.Programs(t, path)
	return path
}

// CNITools returns the directory of the reference CNI plugins bridge, ptp, host-local, portmap
// and firewall, and of cnitool, as `make deps` builds them, or skips the test.
func CNITools(t TB) string {
	t.Helper()
	needCIProgram(t, "the CNI plugins")
	dir := cached(t, envCNI, dirCNI)
	for _, name := range []string{"bridge", "ptp", "host-local", "portmap", "firewall", "cnitool"} {
		need.Programs(t, filepath.Join(dir, name))
	}
	return dir
}

// cached returns the value of the variable env, or else the given path in the checkout.
func cached(t TB, env, path string) string {
	t.Helper()
	if set := os.Getenv(env); set != "" {
		return set
	}
	root, err := need.ModuleRoot()
	if err != nil {
		t.Fatalf("%v", err)
	}
	return filepath.Join(root, path)
}

// Unpacked returns the root of the Debian packages that `make deps` unpacks under a name, such as
// docker, or skips the test.
func Unpacked(t TB, name string) string {
	t.Helper()
	root := UnpackedRoot(t, name)
	need.Files(t, root)
	return root
}

// UnpackedRoot is like Unpacked, but also returns a directory that does not exist.
func UnpackedRoot(t TB, name string) string {
	t.Helper()
	return cached(t, "STELLAR_"+strings.ToUpper(name)+"_ROOT", filepath.Join(".cache", name, "root"))
}
