package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const debianName = "docker.io/stellar/debian:test"

// debian is an image with this machine's libc, and the files that Debian's have.
func debian(t testing.TB) testx.Image {
	t.Helper()
	img := testx.MustBusybox(t)
	img.Name = debianName
	img.Files = slices.DeleteFunc(slices.Clone(img.Files), func(f testx.File) bool { return f.Path == "bin/getent" })
	for _, path := range []string{"/usr/bin/getent", "/lib64/ld-linux-x86-64.so.2", "/lib/x86_64-linux-gnu/libc.so.6"} {
		need.Files(t, path)
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		img.Files = append(img.Files, testx.File{Path: strings.Replace(path[1:], "usr/bin", "bin", 1), Mode: 0o755, Data: data})
	}
	img.Files = append(img.Files,
		testx.File{Path: "etc/resolv.conf", Mode: 0o644, Data: []byte("nameserver 192.0.2.53\n")},
		testx.File{Path: "etc/hosts", Mode: 0o644, Data: []byte("127.0.0.1\tlocalhost\n")},
		testx.File{Path: "etc/nsswitch.conf", Mode: 0o644, Data: []byte("hosts: files dns\n")},
	)
	return img
}

// looksUp is a program that asks first for another container, then for itself.
const looksUp = `PATH=/bin
if [ -e /lib64 ]; then getent ahostsv4 db; getent ahostsv4 "$0"
else ping -c 1 -W 1 db; ping -c 1 -W 1 "$0"; fi
cat /etc/resolv.conf; ls -ld /etc/hosts`

// gatewayOf is where the containers of a new cluster's first node ask for names.
func gatewayOf(mode string) string {
	if mode == config.ModeRouted {
		return "169.254.1.1"
	}
	return "172.16.0.1"
}

// findsNames runs a container that looks up db and itself at once, and returns what was wrong.
func (n *node) findsNames(r testx.Run, db string) error {
	r.Args = []string{"/bin/sh", "-c", looksUp, r.ID}
	if r.Labels == nil {
		r.Labels = networked()
	}
	if err := n.containerd.Run(r); err != nil {
		return err
	}
	out, err := "", error(nil)
	for end := time.Now().Add(quiet); !strings.Contains(out, "/etc/hosts"); time.Sleep(20 * time.Millisecond) {
		if out, err = n.containerd.Logs("default", r.ID); time.Now().After(end) {
			return fmt.Errorf("%s has not looked: %w\n%s", r.ID, err, out)
		}
	}
	all, err := n.list()
	if err := errors.Join(err, n.containerd.Remove("default", r.ID)); err != nil {
		return err
	}
	address := all["default/"+r.ID].Address
	for _, want := range []string{"nameserver " + gatewayOf(n.mode) + "\n", "search default.stellar.internal stellar.internal", "options ndots:1\n"} {
		if !strings.Contains(out, want) {
			return fmt.Errorf("%s, which is %s, does not find %q: %s", r.ID, address, want, out)
		}
	}
	for name, a := range map[string]string{"db": db, r.ID: address} {
		if !strings.Contains(out, name+" ("+a+")") && !strings.Contains("\n"+out, "\n"+a+" ") {
			return fmt.Errorf("%s is %s, and %s finds %s", name, a, r.ID, out)
		}
	}
	return nil
}

// contents is all that a folder has.
func contents(t testing.TB, dir string) (out string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		var text []byte
		if d.Type().IsRegular() {
			if text, err = os.ReadFile(path); err != nil {
				return err
			}
		}
		out += fmt.Sprintf("%s %s %s %d %x\n", path, info.Mode(), info.ModTime().Format(time.RFC3339Nano), len(text), text[:min(len(text), 99)])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// rootFolder is a user's folder with busybox, and with files when it has them.
func rootFolder(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for _, f := range testx.MustBusybox(t).Files {
		path := filepath.Join(dir, f.Path)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		switch {
		case f.Mode.IsDir():
			err = errors.Join(err, os.MkdirAll(path, 0o755))
		case f.Link != "":
			err = errors.Join(err, os.Symlink(f.Link, path))
		default:
			err = errors.Join(err, os.WriteFile(path, f.Data, f.Mode))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestResolvFirst: a program finds the cluster's names, and its own, at its first instruction,
// whatever it is made of.
func TestResolvFirst(t *testing.T) {
	t.Parallel()
	const runs = 4 // for each kind of container
	wrapped := []string{"--runc-binary", runcWrapper(t)}
	n := startNode(t, nodeOptions{mode: config.ModeBridge, images: []testx.Image{debian(t)}})
	folder := rootFolder(t, map[string]string{"etc/resolv.conf": "nameserver 192.0.2.53\n", "etc/hosts": "127.0.0.1 localhost\n"})
	before := contents(t, folder)
	if err := os.Chmod(n.containerd.Dir, 0o711); err != nil { // for root users that are not the host's
		t.Fatal(err)
	}
	db := n.start("db").Address
	n.eventually("db has a name", func() error {
		_, err := n.run("dns", "query", "db")
		return err
	})
	for _, kind := range []struct {
		name string
		run  testx.Run
	}{
		{"busybox", testx.Run{}},
		{"debian", testx.Run{Image: debianName}},
		{"readonly", testx.Run{Flags: []string{"--read-only"}}},
		{"users", testx.Run{Image: debianName, Flags: []string{"--uidmap", "0:100000:65536", "--gidmap", "0:100000:65536"}}},
		{"folder", testx.Run{RootFS: folder}},
		{"wrapped", testx.Run{Flags: wrapped}},
	} {
		var good, next atomic.Int64
		var starters sync.WaitGroup
		look := func(i int64) {
			r := kind.run
			r.ID = fmt.Sprintf("%s%d", kind.name, i)
			if err := n.findsNames(r, db); err == nil {
				good.Add(1)
			} else if kind.name == "wrapped" || n.inTime(r.ID) {
				t.Error(err)
			} else {
				t.Logf("the agent was late: %v", err)
			}
		}
		together := 4
		if kind.name == "users" {
			together = 1 // of two that begin together, ctr lets one make the snapshot for other users
		}
		for range together {
			starters.Go(func() {
				for i := next.Add(1); i <= runs; i = next.Add(1) {
					look(i)
				}
			})
		}
		starters.Wait()
		n.eventually("a program of kind "+kind.name+" finds the names", func() error {
			if good.Load() > 0 {
				return nil
			}
			look(next.Add(1))
			return errors.New("none yet")
		})
	}
	if after := contents(t, folder); after != before {
		t.Errorf("the user's folder was\n%s\nand is\n%s", before, after)
	}
}
