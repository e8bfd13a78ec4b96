//go:build release

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// TestBackupOnAFullDisk: both commands fail with one error, and what was there stays.
func TestBackupOnAFullDisk(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, fresh := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	server.startAgent("--init")
	server.awaitReady()
	smallDisk := func(dir string) {
		if err := errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("stellar-test", dir, "tmpfs", 0, "size=4m,mode=0700")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	}
	// fill leaves about free bytes, and returns the names in dir.
	fill := func(dir string, free int64) []string {
		filler := filepath.Join(dir, "filler")
		_ = os.WriteFile(filler, make([]byte, 4<<20), 0o600) // fails when the disk is full
		if info, err := os.Stat(filler); err != nil || os.Truncate(filler, info.Size()-free) != nil {
			t.Fatal("the disk was not filled:", err)
		}
		return namesIn(t, dir)
	}
	disk, data := filepath.Join(server.dir, "backups"), filepath.Join(fresh.dir, "data")
	smallDisk(disk)
	file := filepath.Join(disk, "backup")
	server.cli("cluster", "backup", file)
	before := fill(disk, 0)
	server.refuses(1, "no space left", "cluster", "backup", file)
	if after := namesIn(t, disk); !slices.Equal(after, before) {
		t.Errorf("the failed backup left %v, there was %v", after, before)
	}
	server.powerOff()

	smallDisk(data)
	fresh.startAgent()
	for _, free := range []int64{0, 12 << 10, 32 << 10} {
		before = fill(data, free)
		fresh.refuses(1, "no space left", "cluster", "restore", file)
		if after := namesIn(t, data); !slices.Equal(after, before) {
			t.Errorf("the failed restore left %v, there was %v", after, before)
		}
	}
	if err := os.Remove(filepath.Join(data, "filler")); err != nil {
		t.Fatal(err)
	}
	if out := fresh.cli("cluster", "restore", file); !strings.Contains(strings.Join(strings.Fields(out), " "), "Finished: yes") {
		t.Error(out)
	}
}

func namesIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// TestRestoreFencesVoterWithoutSnapshot restores the backup of one of three voters, and switches that voter's old
// machine on. The old machine finds no leader, and has no Raft snapshot, as in a young cluster of an earlier release.
// So its replica stays empty, and it must be fenced nevertheless.
func TestRestoreFencesVoterWithoutSnapshot(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	var voters []*node
	for host := 1; host <= 3; host++ {
		voters = append(voters, in.newNode(nodeOptions{}).atPublic(host))
	}
	voters[0].startAgent("--init")
	voters[0].awaitReady()
	for _, m := range voters[1:] {
		m.startAgent()
		m.joinAt(voters[0], "192.0.2.1")
	}
	awaitVoters(t, []*node{voters[0], voters[1], voters[2]})
	original := voters[0]
	file := original.backup()
	for _, m := range voters {
		m.powerOff()
	}
	if err := os.RemoveAll(filepath.Join(original.dir, "data", "raft", "snapshots")); err != nil {
		t.Fatal(err)
	}
	restored := in.newNode(nodeOptions{}).atPublic(4)
	restored.startAgent()
	restored.cli("cluster", "restore", file, "--wait", "1s")
	original.powerOn()
	original.awaitStatus("restored from a backup on another machine")
}
