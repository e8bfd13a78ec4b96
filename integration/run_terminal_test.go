//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// runTerminal is a `stellar run` on a terminal of its own.
type runTerminal struct {
	b      *node
	cmd    *exec.Cmd
	master *os.File

	mu     sync.Mutex // guards screen
	screen strings.Builder
}

func (b *node) onTerminal(args ...string) *runTerminal {
	b.t.Helper()
	master, slave := openTerminal(b.t)
	term := &runTerminal{b: b, cmd: b.runCommand(args...), master: master}
	term.cmd.Stdin, term.cmd.Stdout, term.cmd.Stderr = slave, slave, slave
	term.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := term.cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	var reader sync.WaitGroup
	reader.Go(term.read)
	b.t.Cleanup(func() {
		_ = term.cmd.Process.Kill() // fails if it has ended
		if err := errors.Join(term.master.Close(), slave.Close()); err != nil {
			b.t.Error(err)
		}
		reader.Wait()
	})
	return term
}

func (term *runTerminal) read() {
	for buf := make([]byte, 4096); ; {
		n, err := term.master.Read(buf)
		if err != nil {
			return
		}
		term.mu.Lock()
		term.screen.Write(buf[:n])
		term.mu.Unlock()
	}
}

func (term *runTerminal) text() string {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.screen.String()
}

func (term *runTerminal) await(text string) {
	term.b.t.Helper()
	term.b.eventually("the terminal shows "+text, func() error {
		if screen := term.text(); !strings.Contains(screen, text) {
			return fmt.Errorf("it shows %q", screen)
		}
		return nil
	})
}

func (term *runTerminal) press(keys string) {
	term.b.t.Helper()
	if _, err := term.master.WriteString(keys); err != nil {
		term.b.t.Fatal(err)
	}
}

func (term *runTerminal) exitCode() int {
	_ = term.cmd.Wait() // the code says it
	return term.cmd.ProcessState.ExitCode()
}

func TestRunOnTerminal(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, nodeOptions{})
	term := b.onTerminal("--rm", "-it", testx.BusyboxName, "sh", "-c", `tty; read -r line; echo "read $line"; exit 7`)
	term.await("/dev/pts/")
	term.press("a line\r")
	term.await("read a line")
	if code := term.exitCode(); code != 7 {
		t.Errorf("exit code %d\n%s", code, term.text())
	}

	// The exit code is the number of SIGINTs: one by Ctrl-C, one by kill.
	term = b.onTerminal("--rm", testx.BusyboxName, "sh", "-c", `trap 'n=$((n+1)); echo "got $n"' INT; trap 'exit $n' TERM; echo ready; while :; do sleep 0.1; done`)
	term.await("ready")
	b.eventually("nerdctl forwards signals", func() error { // it begins to after the container has started
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", term.cmd.Process.Pid))
		if err == nil && (string(status) != "nerdctl\n" || len(strings.Fields(b.nerd("ps", "-q"))) != 1) {
			err = fmt.Errorf("the process is %s", status)
		}
		return err
	})
	b.nerd("exec", strings.Fields(b.nerd("ps", "-q"))[0], "true")
	term.press("\x03")
	term.await("got 1")
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		if err := term.cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		term.await("got 2")
	}
	if code := term.exitCode(); code != 2 {
		t.Errorf("exit code %d\n%s", code, term.text())
	}

	term = b.onTerminal("-it", "--restart=always", "--ip", "192.0.2.77", testx.BusyboxName, "sh")
	term.await("is not in this node's subnet\r")
	if code := term.exitCode(); code == 0 {
		t.Errorf("a rejected container gives exit code 0\n%s", term.text())
	}
	b.awaitOnlyContainers()
}
