package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// alone runs a command where the machine has no Go but what the test puts there.
const alone = `for d in /usr/local/go /usr/lib/go-* /usr/lib/golang /snap/bin; do [ ! -d "$d" ] || mount -t tmpfs tmpfs "$d"; done; exec "$@"`

// TestGoIsFound: go.sh takes a Go that is new enough or can fetch one, wherever people
// have it, and says otherwise what is wrong with theirs and what to type.
func TestGoIsFound(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "unshare", "bash")
	type gos map[string]string // directory in the home, or "path" → version and GOTOOLCHAIN
	for _, tt := range []struct {
		name  string
		gos   gos
		want  string
		wants []string // of what is said instead
	}{
		{name: "in PATH", gos: gos{"path": "go99.1 auto"}, want: "go"},
		{name: "as a development version", gos: gos{"path": "devel_go99.1-0af3 auto"}, want: "go"},
		{name: "in the home", gos: gos{"go/bin": "go99.1 local"}, want: "HOME/go/bin/go"},
		{name: "in ~/sdk, before an older one", gos: gos{"path": "go1.24.4 auto", "sdk/go99.1/bin": "go99.1 local"}, want: "HOME/sdk/go99.1/bin/go"},
		{name: "older, fetches", gos: gos{"path": "go1.24.4 auto"}, want: "go"},
		{name: "older, may not fetch", gos: gos{"path": "go1.24.4 local"}, wants: []string{"is Go 1.24.4.", "add GOTOOLCHAIN=auto", "/usr/local -xz"}},
		{name: "older, cannot fetch", gos: gos{"path": "go1.24.4 offline"}, wants: []string{"path/go is older, and could not fetch", "dial tcp", "/usr/local -xz"}},
		{name: "Debian 12's", gos: gos{"path": "go1.19.8"}, wants: []string{"path/go is Go 1.19.8.\n", "https://go.dev/dl/go1."}},
		{name: "none", wants: []string{"Stellar is built with Go 1.", "https://go.dev/dl/go1."}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			home := t.TempDir()
			for dir, is := range tt.gos {
				version, toolchain, _ := strings.Cut(is, " ")
				script := fmt.Sprintf("#!/bin/sh\n[ $1 = version ] || { echo %s; echo %s; exit; }\n", strings.ReplaceAll(version, "_", " "), toolchain)
				if toolchain == "offline" {
					script += "echo 'go: download go99: dial tcp: no route to host' >&2; exit 1\n"
				}
				dir = filepath.Join(home, dir)
				if err := os.MkdirAll(dir, 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command("unshare", "--mount", "--propagation", "private", "bash", "-euc", alone, "alone", "./go.sh", "ready")
			cmd.Env = []string{"HOME=" + home, "PATH=" + home + "/path:/usr/sbin:/usr/bin:/sbin:/bin"}
			out, err := cmd.CombinedOutput()
			got := strings.ReplaceAll(string(out), home, "HOME")
			if tt.want != "" && (err != nil || got != tt.want+"\n") {
				t.Errorf("%v, %q, want %q", err, got, tt.want)
			}
			if tt.want == "" && err == nil {
				t.Errorf("found %q", got)
			}
			for _, want := range tt.wants {
				if !strings.Contains(got, want) {
					t.Errorf("no %q in\n%s", want, got)
				}
			}
		})
	}
}
