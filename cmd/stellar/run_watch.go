package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/startwatch"
)

// For a foreground container, `stellar run` replaces itself with Docker or nerdctl, so that the engine receives the
// terminal and all signals directly. A separate watcher process, `stellar run-watch`, prints the reason and cleans up
// if the agent rejects the container. The watcher exits once the container has its networks.
const (
	runWatchVerb = "run-watch"
	// runWatchPidFD is the file descriptor at which the watcher inherits a pidfd for the engine's process.
	runWatchPidFD = 3
	// runWatchInterval is how often the watcher polls Docker or nerdctl to see whether the container is running.
	// Polling stops once the agent has reported the container.
	runWatchInterval = 5 * time.Second
	// runWatchExitTimeout is how long the watcher waits for the engine to exit after the agent has rejected the
	// container.
	runWatchExitTimeout = 10 * time.Second
)

// maxCIDFile is the size in bytes of the largest file that can hold a container's ID.
const maxCIDFile = 4 << 10

// cidFile is the file to which the engine writes the container's ID (--cidfile).
type cidFile struct {
	path      string
	temporary bool // Stellar has created the file's directory, and must remove it.
}

// newCIDFile returns the user's file, or a temporary one if path is empty.
func newCIDFile(path string) (cidFile, error) {
	if path != "" {
		return cidFile{path: path}, nil
	}
	dir, err := os.MkdirTemp("", "stellar-run-")
	return cidFile{filepath.Join(dir, "cid"), true}, err
}

// ids returns a slice with the container's ID. The slice is empty until the engine has written the file.
func (f cidFile) ids() []string {
	data, err := input.Bytes(f.path, maxCIDFile)
	if err != nil {
		return nil
	}
	return strings.Fields(string(data))
}

// matches reports whether the endpoint belongs to the container.
func (f cidFile) matches(e api.Endpoint) bool { return slices.Contains(f.ids(), e.Container) }

func (f cidFile) remove() {
	if f.temporary {
		_ = os.Remove(f.path)               // The engine may not have written the file.
		_ = os.Remove(filepath.Dir(f.path)) // a leftover in the temporary directory does no harm
	}
}

// startRunWatch starts the watcher process, and waits until the watcher is ready.
func (a *app) startRunWatch(cli engine.Client, cid cidFile) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	fd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return err
	}
	pidFD := os.NewFile(uintptr(fd), "pidfd")
	defer func() { _ = pidFD.Close() }() // nothing is written
	// Start the watcher through a shell that exits at once. Otherwise the watcher would become a child of the engine,
	// which would never reap it.
	args := []string{"-c", `"$@" &`, "sh", self, runWatchVerb, fmt.Sprint("--temporary=", cid.temporary), "--", cid.path}
	cmd := exec.Command("/bin/sh", append(args, cli...)...)
	cmd.Stderr, cmd.ExtraFiles = a.stderr, []*os.File{pidFD}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // A new session does not receive the terminal's signals.
	out, err := cmd.Output()                             // returns when the watcher closes its output
	if err == nil && len(out) == 0 {
		return errors.New("the watcher exited early")
	}
	return err
}

func (a *app) runWatchCommand() *cobra.Command {
	var cid cidFile
	cmd := &cobra.Command{
		Use: runWatchVerb + " CIDFILE NERDCTL…", Short: "Watch the container of a `stellar run` in the foreground", Args: cobra.MinimumNArgs(2), Hidden: true,
	}
	cmd.Flags().BoolVar(&cid.temporary, "temporary", false, "remove CIDFILE and its directory at the end")
	return a.attach(cmd, noTimeout, func(ctx context.Context, args []string, stdout, stderr io.Writer) error {
		// Catch SIGPIPE, so that a closed stderr does not abort the cleanup. signal.Ignore is unsuitable, because child
		// processes would inherit it.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		cid.path = args[0]
		defer cid.remove()
		cl, err := a.dial()
		if err != nil {
			return err
		}
		defer cl.Close()
		cli := engine.Client(args[1:])
		w, err := startwatch.Start(ctx, cl, cli, cid.matches)
		if err != nil {
			return err
		}
		defer w.Close()
		signalReady(stdout)
		a.stderr = rawSafe(stderr)
		a.watchForeground(ctx, w, cli, cid)
		return nil
	})
}

// signalReady tells startRunWatch that the watcher is ready, by writing a line to stdout and closing it.
func signalReady(stdout io.Writer) {
	_, _ = io.WriteString(stdout, "\n") // If the parent has exited, the watcher learns that from the pidfd.
	if c, ok := stdout.(io.Closer); ok {
		_ = c.Close() // The error is ignored for the same reason as the write error.
	}
}

// watchForeground monitors the start of a foreground container, and prints an error if the container does not get its
// networks. It returns once the container is attached or has exited. After a failure, it returns when the cleanup is
// done.
func (a *app) watchForeground(ctx context.Context, w *startwatch.Watch, cli engine.Client, cid cidFile) {
	exited := make(chan struct{})
	go func() { // This goroutine runs until the engine or the watcher exits.
		defer close(exited)
		for {
			if _, err := unix.Poll([]unix.PollFd{{Fd: runWatchPidFD, Events: unix.POLLIN}}, -1); !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	awaitContainer(ctx, w, cli, cid, exited)
	// Print a failure before the engine exits, so that the message appears before the user's next shell prompt.
	reported := w.Err()
	if reported != nil {
		a.fail(reported)
		select {
		case <-exited:
		case <-time.After(runWatchExitTimeout):
		}
	} else {
		reported = w.Await(ctx, cid.ids()...)
		if reported != nil {
			a.fail(reported)
		}
	}
	if err := a.finishWatch(ctx, w, cid); err != nil && reported == nil {
		a.fail(err)
	}
}

// awaitContainer blocks until one of the following happens:
//   - the agent attaches or rejects the container;
//   - the container is running;
//   - the engine (Docker or nerdctl) exits.
//
// It has no timeout, because pulling the image can take arbitrarily long.
func awaitContainer(ctx context.Context, w *startwatch.Watch, cli engine.Client, cid cidFile, exited <-chan struct{}) {
	for tick := time.Tick(runWatchInterval); ; {
		select {
		case <-w.Failed():
		case <-w.Attached():
		case <-exited:
		case <-ctx.Done():
		case <-tick:
			ids := cid.ids()
			if len(ids) == 0 {
				continue
			}
			if running, err := cli.Running(ctx, "id="+ids[0]); err != nil || len(running) == 0 {
				continue
			}
		}
		return
	}
}

// finishWatch calls w.Finish for the container, and prints the watch's warnings.
func (a *app) finishWatch(ctx context.Context, w *startwatch.Watch, cid cidFile) error {
	err := w.Finish(ctx, cid.ids()...)
	for _, text := range w.Warnings() {
		_, _ = fmt.Fprintf(a.stderr, "stellar: warning: %s\n", printable(text)) // A write error cannot be reported.
	}
	return err
}

// rawSafe returns a writer that ends lines with CRLF if w is a terminal, because the engine may have put the terminal
// into raw mode.
func rawSafe(w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok {
		if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err == nil {
			return crlfWriter{w}
		}
	}
	return w
}

type crlfWriter struct{ w io.Writer }

func (c crlfWriter) Write(p []byte) (int, error) {
	_, err := io.WriteString(c.w, strings.ReplaceAll(string(p), "\n", "\r\n"))
	return len(p), err
}
