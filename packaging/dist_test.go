//go:build release

package packaging

import (
	"debug/elf"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestDist: `make dist` leaves six packages and the install script with checksums, and the programs in each .deb and
// archive are for its architecture. TestNodeAdd installs all three formats.
func TestDist(t *testing.T) {
	t.Parallel()
	need.Programs(t, "make", "dpkg-deb", "sha256sum")
	shell := func(dir, script string, args ...string) string {
		t.Helper()
		out, err := run(dir, nil, "bash", append([]string{"-eo", "pipefail", "-c", script}, args...)...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	checkout := t.TempDir()
	copyCheckout(t, checkout)
	shell("..", `NFPM=$(packaging/nfpm.sh) make -C "$0" dist VERSION=v1.2.3`, checkout)
	dist := filepath.Join(checkout, "dist")
	want := "install.sh stellar-1.2.3-1.aarch64.rpm stellar-1.2.3-1.x86_64.rpm stellar_1.2.3_amd64.deb stellar_1.2.3_arm64.deb stellar_1.2.3_linux_amd64.tar.gz stellar_1.2.3_linux_arm64.tar.gz"
	if got := shell(dist, `LC_ALL=C sha256sum --check SHA256SUMS | cut -d: -f1 | LC_ALL=C sort | xargs`); got != want {
		t.Errorf("the checksums cover %s, want %s", got, want)
	}
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		root := filepath.Join(t.TempDir(), "root")
		// The archive is installed, and must give the same files as the .deb.
		differences := shell(dist, `dpkg-deb -x stellar_1.2.3_$0.deb "$1.deb"; tar -xf stellar_1.2.3_linux_$0.tar.gz
			DESTDIR=$1 stellar_1.2.3_linux_$0/setup install; diff -rq -x lintian -x installed "$1" "$1.deb" || true`, arch, root)
		if differences != "" {
			t.Errorf("%s: %s", arch, differences)
		}
		if release, err := os.ReadFile(root + "/usr/share/stellar/release"); err != nil || strings.TrimSpace(string(release)) != "1.2.3 "+arch {
			t.Errorf("%s: release %q: %v", arch, release, err)
		}
		if _, err := os.Stat(root + "/usr/share/stellar/examples/blog/compose.yaml"); err != nil {
			t.Errorf("%s: %v", arch, err)
		}
		for _, program := range []string{"bin/stellar", "bin/stellar-runc", "lib/stellar/stellar-cni", "lib/stellar/stellar-cni-ipam"} {
			file, err := elf.Open(filepath.Join(root, "usr", program))
			if err != nil {
				t.Fatal(err)
			}
			if err := file.Close(); err != nil || file.Machine != machine {
				t.Errorf("%s: %s is for %s: %v", arch, program, file.Machine, err)
			}
		}
	}
}
