package procfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/need"
)

// TestStatOf checks the flags, the states and malformed files.
func TestStatOf(t *testing.T) {
	t.Parallel()
	line := func(name, state, flags, start string) string {
		return "42 (" + name + ") " + state + " 1 42 42 0 -1 " + flags + " 0 0 0 0 0 0 0 0 20 0 1 0 " + start + strings.Repeat(" 0", 30) + "\n"
	}
	for _, tc := range []struct {
		name, in string
		want     Stat
		fails    bool
	}{
		{"plain", line("sh", "S", "4194368", "123"), Stat{PID: 42, Parent: 1, Start: 123, ForkedOnly: true}, false},
		{"exec'ed", line("sh", "R", "4194304", "123"), Stat{PID: 42, Parent: 1, Start: 123}, false},
		{"kernel", line("kworker", "I", "69238880", "1"), Stat{PID: 42, Parent: 1, Start: 1, ForkedOnly: true, Kernel: true}, false},
		{"name", line("a) R 1 (b", "t", "64", "9"), Stat{PID: 42, Parent: 1, Start: 9, ForkedOnly: true}, false},
		{"zombie", line("sh", "Z", "64", "9"), Stat{PID: 42, Parent: 1, Start: 9, ForkedOnly: true, Dead: true}, false},
		{"exiting", line("sh", "R", "4", "9"), Stat{PID: 42, Parent: 1, Start: 9, Exiting: true}, false},
		{"empty", "", Stat{}, true},
		{"short", "42 (sh) S 1", Stat{}, true},
		{"flags", line("sh", "S", "-1", "9"), Stat{}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, fstest.MapFS{"42/stat": {Data: []byte(tc.in)}}); err != nil {
				t.Fatal(err)
			}
			fs, err := procfs.NewFS(dir)
			if err != nil {
				t.Fatal(err)
			}
			proc, err := fs.Proc(42)
			if err != nil {
				t.Fatal(err)
			}
			got, err := statOf(proc)
			if (err != nil) != tc.fails || got != tc.want {
				t.Errorf("%+v, %v", got, err)
			}
		})
	}
}

// TestProcessNames: the kernel prints a process name unescaped.
func TestProcessNames(t *testing.T) {
	need.Programs(t, "sh")
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a b", "(a)", ") Z 1 (", "a\nb) Z 1\n", ")", " ", "\xff"} {
		link := filepath.Join(t.TempDir(), name)
		if err := os.Symlink(sh, link); err != nil {
			t.Fatal(err)
		}
		cmd := &exec.Cmd{Path: link, Args: []string{"sh", "-c", "echo; read line; true"}}
		stdin, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := stdout.Read(make([]byte, 1)); err != nil { // exec has set the name
			t.Error(err)
		}
		if comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid)); string(comm) != name+"\n" {
			t.Errorf("name %q, %v; want %q", comm, err, name)
		}
		if s, err := ReadLive(cmd.Process.Pid); err != nil || s.Parent != os.Getpid() || s.Start == 0 || s.ForkedOnly {
			t.Errorf("%q: %+v, %v", name, s, err)
		}
		if err := errors.Join(stdin.Close(), cmd.Wait()); err != nil {
			t.Error(err)
		}
	}
}

// TestReadStatDuringExit: a process that is reaped during the read gives only the documented errors.
func TestReadStatDuringExit(t *testing.T) {
	need.Programs(t, "true")
	for range 50 {
		cmd := exec.Command("true")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		pid := cmd.Process.Pid
		reaped := make(chan error, 1)
		go func() { reaped <- cmd.Wait() }()
		var err error
		for err == nil {
			_, err = ReadStat(pid)
		}
		if !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESRCH) {
			t.Errorf("unexpected error: %v", err)
		}
		if err := <-reaped; err != nil {
			t.Fatal(err)
		}
	}
}

func TestReadStat(t *testing.T) {
	need.Programs(t, "sleep")
	before := time.Now()
	cmd := exec.Command("sleep", "3600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid := cmd.Process.Pid
	s, err := ReadLive(pid)
	if err != nil || s.PID != pid || s.Parent != os.Getpid() || s.Dead {
		t.Errorf("%+v, %v", s, err)
	}
	if s.StartedAfter(time.Now().Add(2*Tick)) || !s.StartedAfter(before.Add(-2*Tick)) {
		t.Errorf("started at %d ticks, which is not about now", s.Start)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	for { // it dies, and stays as a zombie until it is waited for
		_, err := ReadLive(pid)
		if errors.Is(err, os.ErrProcessDone) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("killed, and no error")
	}
	if _, err := ReadStat(pid); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("of no process: %v", err)
	}
}
