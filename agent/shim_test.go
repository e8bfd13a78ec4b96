package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/testx"
)

func TestChildOfShim(t *testing.T) {
	t.Parallel()
	const (
		root = "Name:\tshim\nUid:\t0\t0\t0\t0\nNSpid:\t7\n"
		shim = "/usr/bin/containerd-shim-runc-v2 -namespace default -id web -address /run/c.sock"
	)
	for _, tt := range []struct {
		name, status, cmdline string
		want                  bool
	}{
		{"own shim", root, shim, true},
		{"other id", root, strings.Replace(shim, "web", "web2", 1), false},
		{"other namespace", root, strings.Replace(shim, "default", "other", 1), false},
		{"other program", root, "sh -namespace default -id web", false},
		{"flag without a value", root, "containerd-shim -namespace default -id", false},
		{"not root", "Uid:\t1000\t1000\t1000\t1000\nNSpid:\t7\n", shim, false},
		{"in a container", "Uid:\t0\t0\t0\t0\nNSpid:\t7\t1\n", shim, false},
		{"no command line", root, "", false},
		{"empty files", "", "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			proc := t.TempDir()
			for name, text := range map[string]string{"9/stat": "9 (a) S 1 (b) S 7" + strings.Repeat(" 0", 48) + "\n", "7/status": tt.status, "7/cmdline": strings.ReplaceAll(tt.cmdline, " ", "\x00")} {
				path := filepath.Join(proc, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if got := childOfShim(proc, 9, key("web")); got != tt.want {
				t.Errorf("got %t, want %t", got, tt.want)
			}
			if childOfShim(proc, 10, key("web")) {
				t.Error("true for a process that does not exist")
			}
		})
	}
}

// TestChildOfRealShim: the shims of both containerd versions are recognised.
func TestChildOfRealShim(t *testing.T) {
	t.Parallel()
	for _, v := range testx.Versions() {
		t.Run("v"+string(v), func(t *testing.T) {
			t.Parallel()
			image := testx.MustBusybox(t)
			c := testx.StartContainerd(t, testx.Options{Version: v, Images: []testx.Image{image}})
			if err := c.Run(testx.Run{ID: "web", Image: image.Name, Args: []string{"sleep", "3600"}}); err != nil {
				t.Fatal(err)
			}
			pid, err := c.TaskPID("default", "web")
			if err != nil {
				t.Fatal(err)
			}
			for k, want := range map[events.Key]bool{key("web"): true, key("db"): false, {Namespace: "other", ID: "web"}: false} {
				if got := Kernel(nil).ChildOfShim(pid, k); got != want {
					t.Errorf("%s: got %t, want %t", k, got, want)
				}
			}
		})
	}
}
