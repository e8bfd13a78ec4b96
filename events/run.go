package events

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"golang.org/x/sync/errgroup"
)

// Streams connect a task without a terminal to its caller.
type Streams struct {
	Stdin          io.Reader // nil: empty. RunTask may return while a read is pending.
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal // are sent to the init process
}

// RunTask starts a container that has no task, and returns its exit status when it has ended and all its
// output is written. The stopped task stays. It needs no Run.
func (c *Client) RunTask(ctx context.Context, key Key, s Streams) (int, error) {
	ctx = inNamespace(ctx, key.Namespace)
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: key.ID})
	if err != nil {
		return 0, fmt.Errorf("inspect %s: %w", key, unreachable(err))
	}
	pipes, err := openFIFOs()
	if err != nil {
		return 0, fmt.Errorf("create FIFOs: %w", err)
	}
	defer pipes.close()
	request := &tasksapi.CreateTaskRequest{Stdin: pipes.stdin.Name(), Stdout: pipes.stdout.Name(), Stderr: pipes.stderr.Name()}
	if err := c.createTask(ctx, resp.GetContainer(), request); err != nil {
		return 0, err
	}
	if err := c.startTask(ctx, key.ID, nil); err != nil {
		return 0, err
	}
	go func() {
		if s.Stdin != nil {
			_, _ = io.Copy(pipes.stdin, s.Stdin) // the program need not read it all
		}
		_ = pipes.stdin.Close()
		_, _ = c.tasks.CloseIO(ctx, &tasksapi.CloseIORequest{ContainerID: key.ID, Stdin: true}) // the task may have ended
	}()
	var output errgroup.Group
	output.Go(func() error { return c.copyOutput(ctx, key, s.Stdout, pipes.stdout) })
	output.Go(func() error { return c.copyOutput(ctx, key, s.Stderr, pipes.stderr) })
	var exit *tasksapi.WaitResponse
	ended := make(chan error, 1)
	go func() {
		var err error
		if exit, err = c.tasks.Wait(ctx, &tasksapi.WaitRequest{ContainerID: key.ID}); err == nil {
			err = output.Wait()
		}
		ended <- err
	}()
	for {
		select {
		case sig := <-s.Signals:
			if number, ok := sig.(syscall.Signal); ok {
				_ = c.signal(ctx, key.ID, number) // the sender can repeat it
			}
		case err := <-ended:
			return int(exit.GetExitStatus()), err
		}
	}
}

// copyOutput kills the task if its output cannot be written, as to a closed pipe or a full disk.
func (c *Client) copyOutput(ctx context.Context, key Key, to io.Writer, from *os.File) error {
	if _, err := io.Copy(to, from); err != nil {
		_ = c.signal(ctx, key.ID, syscall.SIGKILL) // the first error is the cause
		_, _ = io.Copy(io.Discard, from)
		return fmt.Errorf("write the container's output: %w", err)
	}
	return nil
}

// fifos are the caller's ends of a task's standard streams. Read the outputs only after the task's
// creation: without a writer they are at their end.
type fifos struct {
	dir                   string
	stdin, stdout, stderr *os.File
}

func openFIFOs() (*fifos, error) {
	dir, err := os.MkdirTemp("/run", "stellar-task-") // the shim may have a private /tmp
	if err != nil {
		return nil, err
	}
	open := func(name string, flags int) *os.File {
		path := filepath.Join(dir, name)
		made := syscall.Mkfifo(path, 0o600)
		f, opened := os.OpenFile(path, flags|syscall.O_NONBLOCK, 0)
		err = errors.Join(err, made, opened)
		return f
	}
	f := &fifos{dir, open("stdin", os.O_RDWR), open("stdout", os.O_RDONLY), open("stderr", os.O_RDONLY)}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *fifos) close() {
	_, _, _ = f.stdin.Close(), f.stdout.Close(), f.stderr.Close() // they may be closed or nil
	_ = os.RemoveAll(f.dir)                                       // a reboot empties /run
}
