package events

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestCtrOfAnotherHost: a `ctr run --cni` in another network namespace, such as a nested host, says nothing about
// this host's container with the same ID.
func TestCtrOfAnotherHost(t *testing.T) {
	need.Root(t)
	for cloneFlags, want := range map[uintptr]bool{0: true, syscall.CLONE_NEWNET: false} {
		ctr := &exec.Cmd{Path: "/bin/sh", Args: []string{"ctr", "-c", "read line", "run", "--cni", "twin"}, SysProcAttr: &syscall.SysProcAttr{Cloneflags: cloneFlags}}
		input, err := ctr.StdinPipe()
		if err := errors.Join(err, ctr.Start()); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the process has its arguments", func() error {
			args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", ctr.Process.Pid))
			if err == nil && !strings.Contains(string(args), "twin") {
				err = fmt.Errorf("they are %q", args)
			}
			return err
		})
		if got := CtrCNI(Key{Namespace: "default", ID: "twin"}); got != want {
			t.Errorf("clone flags %#x: got %t, want %t", cloneFlags, got, want)
		}
		_, err = fmt.Fprintln(input)
		if err := errors.Join(err, ctr.Wait()); err != nil {
			t.Error(err)
		}
	}
}
