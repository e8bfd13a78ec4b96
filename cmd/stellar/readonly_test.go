//go:build !race

package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/raftstore"
)

// readingCommands must leave the data directory as it is. They run in the parent of that directory.
var readingCommands = []string{
	"agent config validate stellar.toml",
	"bugreport -O report.tar.gz",
	"check",
	"docker connect proxy --dry-run",
	"docker disconnect proxy --dry-run",
	"docker revert --dry-run",
	"endpoint attach web --dry-run",
	"endpoint inspect web",
	"network inspect default",
	"node inspect a",
	"port add 80 web:80 --dry-run",
	"raft recover --dry-run",
	"raft snapshot inspect " + storedBackup,
	"raft snapshot restore " + storedBackup + " --dry-run",
	"route sync --dry-run",
	"web",
}

// These constants describe the stored cluster, whose agent was killed.
const (
	storedCluster = "../../testdata/raft/17c3baa8/raft"
	storedNode    = "b34b26e9fdc3ff50dae46585c2167efa"
	storedBackup  = "data/raft/backups/before-restore-00000000000000000027.snapshot"
)

// TestReadingCommandsAreListed fails for a command that promises to only read, and is missing in readingCommands.
func TestReadingCommandsAreListed(t *testing.T) {
	t.Parallel()
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "stellar ")
		hasDryRun := cmd.Flags().Lookup("dry-run") != nil
		isListed := slices.ContainsFunc(readingCommands, func(line string) bool {
			return strings.HasPrefix(line+" ", path+" ") && strings.Contains(line, "--dry-run") == hasDryRun
		})
		if onlyReads := hasDryRun || cmd.Name() == "inspect" || cmd.Name() == "validate"; onlyReads && !isListed {
			t.Errorf("add `stellar %s` to readingCommands", path)
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRoot())
}

func newRoot() *cobra.Command { return (&app{getenv: func(string) string { return "" }}).root() }

// TestReadingCommandsWriteNothing runs each of readingCommands on the data directory of a stopped node, and compares the
// directory before and after. A recovery that is refused must not write either.
func TestReadingCommandsWriteNothing(t *testing.T) {
	t.Parallel()
	need.Root(t)
	for _, tt := range []struct {
		name     string
		prepare  func(*stoppedNode)
		wantCode int    // of `raft recover --dry-run`
		want     string // in its output
	}{
		{"crashed", func(*stoppedNode) {}, exitOK, "89"},
		{"whole", (*stoppedNode).migrate, exitOK, "89"},
		{"flipped bit in raft.db", func(n *stoppedNode) {
			n.migrate()
			n.flip("raft/raft.db", "pool20")
		}, exitUnhealthy, "examine store: store is corrupt: checksum of entry"},
		{"flipped bit in raft.wal", func(n *stoppedNode) { n.flip("raft/raft.wal", "pool20") }, exitUnhealthy, "/data/raft/raft.wal: store is corrupt"},
		{"flipped bit in a snapshot that the log replaces", func(n *stoppedNode) {
			n.flip("raft/snapshots/2-33-1799418888000/state.bin", "default")
		}, exitOK, "89"},
		{"interrupted rejoin", func(n *stoppedNode) { n.write("return.json", `{"aside": "raft.former"}`) }, exitConflict, "has begun to replace its store"},
		{"interrupted restore", func(n *stoppedNode) { n.write("restore.ready/peers.json", "[]") }, exitConflict, "has begun to replace its store"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := newStoppedNode(t)
			tt.prepare(n)
			for _, line := range readingCommands {
				if code, out := n.runUnchanged(line); code == exitUsage {
					t.Errorf("stellar %s is no valid command: %s", line, out)
				}
			}
			if _, out := n.runUnchanged("check"); strings.Contains(out, "store is corrupt") != (tt.wantCode == exitUnhealthy) {
				t.Errorf("stellar check disagrees about the damage:\n%s", out)
			}
			recoveries := []string{"raft recover --dry-run"}
			if tt.wantCode != exitOK {
				recoveries = append(recoveries, "raft recover --yes")
			}
			for _, line := range recoveries {
				if code, out := n.runUnchanged(line); code != tt.wantCode || !strings.Contains(out, tt.want) {
					t.Errorf("stellar %s exits with %d, want %d and %q:\n%s", line, code, tt.wantCode, tt.want, out)
				}
			}
		})
	}
}

// stoppedNode is a directory with a configuration file and the data directory of a voter.
type stoppedNode struct {
	t   *testing.T
	dir string
}

// newStoppedNode adds to the stored cluster what an agent would tidy at its start: temporary files, and keys that others
// may read. The node has a peer, so an agent would also set a damaged store aside.
func newStoppedNode(t *testing.T) *stoppedNode {
	t.Helper()
	n := &stoppedNode{t: t, dir: t.TempDir()}
	n.must(os.CopyFS(n.path("raft"), os.DirFS(storedCluster)))
	ca, err := pki.NewCA("861265be77159c80ea613ff43214fb01", time.Now())
	n.must(err)
	key, err := ca.KeyPEM()
	n.must(err)
	for name, content := range map[string]string{
		formatFile: dataFormat, lockName: "1\n", "node.json": `{"id": "` + storedNode + `", "name": "a"}`,
		"peers.json": `["192.0.2.2:9640"]`, "tls/ca.crt": string(ca.CertPEM()), "tls/ca.key": string(key),
		"raft/snapshots/2-90-1.tmp/state.bin": "", ".peers.json.1": "",
		"../stellar.toml": fmt.Sprintf("data-dir = %q\nrun-dir = %q\ncontainerd.address = %q\ndocker.address = %q\nweb.listen = %q\n",
			n.path(""), n.path("../run"), n.path("../containerd.sock"), n.path("../docker.sock"), "127.0.0.1:9643"),
	} {
		n.write(name, content)
	}
	return n
}

func (n *stoppedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// path returns the path of a file in the data directory.
func (n *stoppedNode) path(name string) string { return filepath.Join(n.dir, "data", name) }

func (n *stoppedNode) write(name, content string) {
	n.t.Helper()
	n.must(errors.Join(os.MkdirAll(filepath.Dir(n.path(name)), 0o755), os.WriteFile(n.path(name), []byte(content), 0o644)))
}

// migrate opens the store as an agent does.
func (n *stoppedNode) migrate() {
	n.t.Helper()
	store, err := raftstore.Open(raftstore.Config{Dir: n.path("raft"), NodeID: storedNode})
	n.must(err)
	n.must(store.Close())
}

// flip flips one bit in each occurrence of text in a file.
func (n *stoppedNode) flip(name, text string) {
	n.t.Helper()
	data, err := os.ReadFile(n.path(name))
	n.must(err)
	if !bytes.Contains(data, []byte(text)) {
		n.t.Fatalf("%s lacks %q", name, text)
	}
	n.write(name, strings.ReplaceAll(string(data), text, string(text[0]^4)+text[1:]))
}

// list describes each file of the data directory.
func (n *stoppedNode) list() map[string]string {
	n.t.Helper()
	files := map[string]string{}
	n.must(filepath.Walk(n.path(""), func(path string, info fs.FileInfo, err error) error {
		var data []byte
		if err == nil && !info.IsDir() {
			data, err = os.ReadFile(path)
		}
		if err == nil {
			files[path] = fmt.Sprintf("%s, %s, %x", info.Mode(), info.ModTime(), sha256.Sum256(data))
		}
		return err
	}))
	return files
}

// runUnchanged runs a command without a network, and fails the test if the data directory changes.
func (n *stoppedNode) runUnchanged(line string) (code int, output string) {
	n.t.Helper()
	for path := range n.list() { // A write within one tick of the file system's clock would go unnoticed.
		n.must(os.Chtimes(path, time.Time{}, fixedTime()))
	}
	before := n.list()
	args := strings.Fields(line)
	if found, _, err := newRoot().Find(args); err == nil && found.Flags().Lookup("config") != nil {
		args = append(args, "--config", "stellar.toml")
	}
	cmd := exec.Command("stellar", args...)
	cmd.Dir, cmd.SysProcAttr = n.dir, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	cmd.Env = []string{
		"STELLAR_ADDRESS=unix://" + n.path("../s"), "DOCKER_HOST=unix://" + n.path("../docker.sock"),
		"PATH=" + filepath.Dir(cmd.Path), "TMPDIR=" + n.dir,
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		n.t.Fatal(err)
	}
	if diff := cmp.Diff(before, n.list()); diff != "" {
		n.t.Errorf("stellar %s has changed the data directory (-before +after):\n%s", line, diff)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}
