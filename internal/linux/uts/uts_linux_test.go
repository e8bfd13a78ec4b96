package uts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

type process struct {
	pid    int
	exited bool
}

func (p process) PID() int     { return p.pid }
func (p process) Exited() bool { return p.exited }

// start runs a shell script in a process group that ends with the test.
func start(t *testing.T, attr syscall.SysProcAttr, script string) process {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	attr.Setpgid, cmd.SysProcAttr = true, &attr
	if err := cmd.Start(); err != nil {
		t.Error(err)
		return process{exited: true}
	}
	t.Cleanup(func() {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL) // The group may have ended.
		_ = cmd.Wait()                                // The error is the signal.
	})
	return process{pid: cmd.Process.Pid}
}

// childOf waits for the first child of a process.
func childOf(t *testing.T, p process) (child process) {
	t.Helper()
	wait.Until(t, "the shell has forked", func() error {
		out, err := exec.Command("ps", "-o", "pid=", "--ppid", strconv.Itoa(p.pid)).Output()
		if err != nil {
			return fmt.Errorf("list the children: %w", err)
		}
		child.pid, err = strconv.Atoi(strings.TrimSpace(string(out)))
		return err
	})
	return child
}

func TestHostname(t *testing.T) {
	need.Root(t)
	need.Programs(t, "ps")
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	want := func(what string, p process, wanted, want string) {
		t.Helper()
		if got, err := Hostname(p, wanted); err != nil || got != want {
			t.Errorf("%s: the host name is %q (%v), want %q", what, got, err, want)
		}
	}
	ownNamespace := syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUTS}

	// Like a runtime's init, a subshell has forked without calling exec.
	shell := start(t, ownNamespace, "(sleep 600; true); true")
	want("a running program", shell, "web", machine)
	parked := childOf(t, shell)
	want("a process that is only read", parked, "", machine)
	if _, err := Hostname(process{parked.pid, true}, "web"); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("a PID that may have been reused: %v", err)
	}
	want("a parked process", parked, "web", "web")
	want("a program that has got its name earlier", shell, "other", "web")

	// The tracer's thread must live until the name is set.
	nsx.OwnThread(func() {
		held := start(t, syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUTS, Ptrace: true}, "sleep 600")
		want("a process that is stopped in exec", held, "db", "db")
	})
	if now, err := os.Hostname(); err != nil || now != machine {
		t.Errorf("the machine's host name is %q (%v), and was %q", now, err, machine)
	}
}

// TestMachineKeepsItsName runs in a UTS namespace that stands for the machine's.
func TestMachineKeepsItsName(t *testing.T) {
	const inside = "STELLAR_TEST_IN_UTS_NAMESPACE"
	need.Root(t)
	need.Programs(t, "ps")
	if os.Getenv(inside) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestMachineKeepsItsName$")
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), inside+"=1"), &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUTS}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	if err := unix.Sethostname([]byte("alpha")); err != nil {
		t.Fatal(err)
	}
	parked := childOf(t, start(t, syscall.SysProcAttr{}, "(sleep 600; true); true"))
	if got, err := Hostname(parked, "web"); err != nil || got != "alpha" {
		t.Errorf("a container in the machine's namespace has the host name %q (%v)", got, err)
	}
}
