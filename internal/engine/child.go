package engine

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// These timeouts limit the wait for the descendants of a killed child. The wait is long after SIGINT, to let their work
// finish. After other signals it is short, because a descendant may be following logs forever.
const (
	interruptedTimeout = time.Minute
	descendantTimeout  = 10 * time.Second
)

// RunChild runs a program on this process's terminal, and forwards termination signals to it. If a signal kills the
// program, RunChild also waits for the program's own subprocesses, because they may still create containers.
//
// If monitor is not nil, it runs in a separate goroutine. It can return true to have the program interrupted with
// SIGINT. Its channel argument is closed when the program exits, and monitor must then return.
func (e *Env) RunChild(path string, args []string, monitor func(pid int, ended <-chan struct{}) bool) (*os.ProcessState, error) {
	return e.RunChildTo(e.Stderr, path, args, monitor)
}

// RunChildTo is like RunChild, but sends the child's standard error to stderr.
func (e *Env) RunChildTo(stderr io.Writer, path string, args []string, monitor func(pid int, ended <-chan struct{}) bool) (*os.ProcessState, error) {
	signals := make(chan os.Signal, 4)
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(sig) { // Leave ignored signals ignored, as nohup requires.
			signal.Notify(signals, sig)
		}
	}
	defer signal.Stop(signals)
	var pipe [2]int // all descendants inherit the write end
	if err := unix.Pipe(pipe[:]); err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	defer func() { _ = unix.Close(pipe[0]) }() // The pipe carries no data, so errors do not matter.
	unix.CloseOnExec(pipe[0])
	cmd := exec.Command(path, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = e.Stdin, e.Stdout, stderr, descendantTimeout
	err := cmd.Start()
	_ = unix.Close(pipe[1]) // The pipe carries no data, so errors do not matter.
	if err != nil {
		return nil, err
	}
	done, ended := make(chan error, 1), make(chan struct{})
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { done <- cmd.Wait(); close(ended) })
	abort := make(chan struct{}, 1)
	group.Go(func() {
		if monitor != nil && monitor(cmd.Process.Pid, ended) {
			abort <- struct{}{}
		}
	})
	for timeout := descendantTimeout; ; {
		select {
		case sig := <-signals:
			signalChild(cmd.Process, sig)
			if sig == syscall.SIGINT {
				timeout = interruptedTimeout
			}
		case <-abort:
			timeout = interruptedTimeout
			signalChild(cmd.Process, syscall.SIGINT)
		case err := <-done:
			if cmd.ProcessState == nil {
				return nil, err
			}
			if !cmd.ProcessState.Exited() {
				awaitHangup(pipe[0], timeout, signals)
			}
			return cmd.ProcessState, nil
		}
	}
}

// sigintIgnored matches /proc/PID/status if SIGINT, the second bit of the mask, is ignored.
var sigintIgnored = regexp.MustCompile(`(?m)^SigIgn:\s+[0-9a-f]*[2367abef]$`)

func ignoresSIGINT(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && sigintIgnored.Match(status)
}

// signalChild sends sig to the child. SIGINT is replaced by SIGTERM if the child ignores SIGINT.
func signalChild(child *os.Process, sig os.Signal) {
	if sig == syscall.SIGINT && ignoresSIGINT(child.Pid) {
		sig = syscall.SIGTERM
	}
	_ = child.Signal(sig) // Signal fails if the child has already exited.
}

// awaitHangup waits until a pipe has no writer, the timeout has passed, or a signal comes.
func awaitHangup(fd int, timeout time.Duration, signals <-chan os.Signal) {
	for deadline := time.Now().Add(timeout); len(signals) == 0 && time.Now().Before(deadline); {
		if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd)}}, 100); err == nil && n > 0 {
			return
		}
	}
}

// ExitStatus is the error for a child process that has failed and printed its own message. This process should exit with the
// same status and print nothing more.
type ExitStatus struct{ status syscall.WaitStatus }

// ExitStatusOf returns a failed child's status as an ExitStatus error, or nil if the child succeeded.
func ExitStatusOf(state *os.ProcessState) error {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && !state.Success() {
		return ExitStatus{status}
	}
	return nil
}

// ExitCode returns an error that makes this process exit with the given code, or nil if the code is 0.
func ExitCode(code int) error {
	if code == 0 {
		return nil
	}
	return ExitStatus{syscall.WaitStatus(code << 8)}
}

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", e.code()) }

func (e ExitStatus) code() int {
	if e.status.Signaled() {
		return 128 + int(e.status.Signal())
	}
	return e.status.ExitStatus()
}

// Exit returns the exit code for this process. If a termination signal killed the child, Exit first raises the same signal,
// so that a calling shell script stops after Ctrl-C.
func (e ExitStatus) Exit() int {
	if sig := e.status.Signal(); slices.Contains([]syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP}, sig) {
		signal.Reset(sig)
		if unix.Kill(os.Getpid(), sig) == nil {
			time.Sleep(time.Second) // Wait, because the signal may be delivered to another thread.
		}
	}
	return e.code()
}

// ErrInterrupted ends the process as Ctrl-C would.
var ErrInterrupted = ExitStatus{syscall.WaitStatus(syscall.SIGINT)}
