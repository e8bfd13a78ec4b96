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
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/startwatch"
)

// In the foreground, `stellar run` becomes nerdctl, so that the terminal and each signal reach
// nerdctl exactly once. A second process, `stellar run-watch`, tells the reason of a rejection and
// cleans up. It ends as soon as the container has its networks.
const (
	runWatchVerb = "run-watch"
	// runWatchPidFD is the watcher's descriptor of the process that becomes nerdctl.
	runWatchPidFD = 3
	// runWatchInterval is how often the watcher looks for a container that the agent is silent about.
	runWatchInterval = 5 * time.Second
	// runWatchExitTimeout is how long nerdctl gets to end by itself after a rejection.
	runWatchExitTimeout = 10 * time.Second
)

// cidFile is where nerdctl writes the ID of the container, before it creates it.
type cidFile struct {
	path      string
	temporary bool // its directory is ours
}

// newCIDFile returns the user's file, or a temporary one if path is empty.
func newCIDFile(path string) (cidFile, error) {
	if path != "" {
		return cidFile{path: path}, nil
	}
	dir, err := os.MkdirTemp("", "stellar-run-")
	return cidFile{filepath.Join(dir, "cid"), true}, err
}

// ids returns the container's ID, or nothing while nerdctl has not written it.
func (f cidFile) ids() []string {
	data, err := os.ReadFile(f.path)
	if err != nil {
		return nil
	}
	return strings.Fields(string(data))
}

// matches reports whether an endpoint is the container's.
func (f cidFile) matches(e api.Endpoint) bool { return slices.Contains(f.ids(), e.Container) }

func (f cidFile) remove() {
	if f.temporary {
		_ = os.Remove(f.path)               // nerdctl may not have written it
		_ = os.Remove(filepath.Dir(f.path)) // a leftover in the temporary directory does no harm
	}
}

// startRunWatch starts the watcher for this process, and returns when that watches.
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
	// The shell ends at once, so the watcher is no child of nerdctl, which would never reap it.
	args := []string{"-c", `"$@" &`, "sh", self, runWatchVerb, fmt.Sprint("--temporary=", cid.temporary), "--", cid.path}
	cmd := exec.Command("/bin/sh", append(args, cli...)...)
	cmd.Stderr, cmd.ExtraFiles = a.stderr, []*os.File{pidFD}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of reach of the terminal's signals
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
		// A closed stderr must not end the cleanup. Children would inherit signal.Ignore.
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

// signalReady lets startRunWatch return.
func signalReady(stdout io.Writer) {
	_, _ = io.WriteString(stdout, "\n") // if the reader is gone, the pidfd says so
	if c, ok := stdout.(io.Closer); ok {
		_ = c.Close() // the same
	}
}

// watchForeground returns when the container has its networks, has ended, or is cleaned up.
func (a *app) watchForeground(ctx context.Context, w *startwatch.Watch, cli engine.Client, cid cidFile) {
	exited := make(chan struct{})
	go func() { // ends with the process
		defer close(exited)
		for {
			if _, err := unix.Poll([]unix.PollFd{{Fd: runWatchPidFD, Events: unix.POLLIN}}, -1); !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	awaitContainer(ctx, w, cli, cid, exited)
	// A failure is reported before nerdctl ends, and with it the user's command.
	reported := w.Err()
	if reported != nil {
		a.fail(reported)
		select {
		case <-exited:
		case <-time.After(runWatchExitTimeout):
		}
	} else if reported = w.Await(ctx, cid.ids()...); reported != nil {
		a.fail(reported)
	}
	if err := a.finishWatch(ctx, w, cid); err != nil && reported == nil {
		a.fail(err)
	}
}

// awaitContainer returns when the agent has a verdict, the container runs, or nerdctl has ended.
// Pulling the image may take any time.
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

// finishWatch is Finish for the container of a `stellar run`, with its warnings.
func (a *app) finishWatch(ctx context.Context, w *startwatch.Watch, cid cidFile) error {
	err := w.Finish(ctx, cid.ids()...)
	for _, text := range w.Warnings() {
		_, _ = fmt.Fprintf(a.stderr, "stellar: warning: %s\n", printable(text)) // nowhere else to say it
	}
	return err
}

// rawSafe returns a writer whose lines also end properly on a terminal that nerdctl has made raw.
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
