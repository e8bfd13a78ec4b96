package testx

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/need"
)

// Version chooses a containerd.
type Version string

const (
	// V1 is the containerd that the distribution installed (Debian: 1.6.20).
	V1 Version = "1"
	// V17 is Debian 13's containerd 1.7, which `make ci-deps` unpacks.
	V17 Version = "1.7"
	// V2 is containerd 2.x as `make deps` builds it, in .cache/containerd-2.4.2 of
	// the checkout or where STELLAR_CONTAINERD_V2 says.
	V2 Version = "2"
)

const (
	envDefault = "STELLAR_TEST_CONTAINERD"
	envV2      = "STELLAR_CONTAINERD_V2"
	dirV2      = ".cache/containerd-2.4.2"
	dirV17     = ".cache/containerd-1.7/root/usr/bin"
)

// mayUseV2 is false in the targets that CI runs, because they do not build containerd 2.
func mayUseV2() bool { return os.Getenv(faults.EnvNoContainerd2) == "" }

// DefaultVersion is the containerd of a whole node that asks for none: V1, unless `make test-release` sets
// STELLAR_TEST_CONTAINERD.
func DefaultVersion() Version { return cmp.Or(Version(os.Getenv(envDefault)), V1) }

// Versions lists the containerds for tests that run on each: V1, and outside CI's targets also V2.
// STELLAR_TEST_CONTAINERD selects one of them.
func Versions() []Version {
	if !mayUseV2() || os.Getenv(envDefault) != "" {
		return []Version{DefaultVersion()}
	}
	return []Version{V1, V2}
}

// VersionForNerdctl returns the containerd for a node with nerdctl: V2, or V17 in CI's targets. V1 will not do, because
// containerd 1.6 has only the restart policy "always".
func VersionForNerdctl() Version {
	if !mayUseV2() {
		return V17
	}
	return V2
}

// NeedContainerd skips the test unless it can run containers on a containerd of version v.
func NeedContainerd(t TB, v Version) {
	t.Helper()
	need.Root(t)
	need.Programs(t, "containerd", "ctr", "runc", "busybox")
	if v == V2 && !mayUseV2() {
		t.Fatalf("CI does not build containerd 2: use testx.Versions or testx.VersionForNerdctl, or give the test the tag release")
	}
	if v == V17 {
		needCIProgram(t, "containerd 1.7")
	}
	if _, err := findBinaries(v); err != nil {
		t.Skipf("%v", err)
	}
}

// findBinaries returns the directory with the programs of a version, or "" for the distribution's containerd.
func findBinaries(v Version) (string, error) {
	inCheckout, isCached := map[Version]string{V17: dirV17, V2: dirV2}[v]
	if !isCached {
		return "", nil
	}
	dir := os.Getenv(envV2)
	if v != V2 || dir == "" {
		root, err := need.ModuleRoot()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(root, inCheckout)
	}
	for _, name := range []string{"containerd", "ctr", "containerd-shim-runc-v2"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return "", fmt.Errorf("needs containerd %s (run `sudo make deps`): %w", v, err)
		}
	}
	return dir, nil
}
