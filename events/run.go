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

// Streams holds the standard streams and signals for a task that has no terminal.
type Streams struct {
	Stdin          io.Reader // Stdin may be nil for empty input. RunTask may return while a read from Stdin is still pending.
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal // forwarded to the init process
}

// RunTask starts a stopped container, waits until it has exited and all its output is written, and returns its exit
// status. The container must not have a task, and the new task is not deleted afterwards. Client.Run does not have to
// be running.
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
			_, _ = io.Copy(pipes.stdin, s.Stdin) // The program may exit without reading all its input.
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
				_ = c.signal(ctx, key.ID, number) // If this fails, the user can send the signal again.
			}
		case err := <-ended:
			return int(exit.GetExitStatus()), err
		}
	}
}

// copyOutput copies one output stream of a task. It kills the task if a write fails, for example because of a closed
// pipe or a full disk.
func (c *Client) copyOutput(ctx context.Context, key Key, to io.Writer, from *os.File) error {
	if _, err := io.Copy(to, from); err != nil {
		_ = c.signal(ctx, key.ID, syscall.SIGKILL) // The write error is the error worth reporting.
		_, _ = io.Copy(io.Discard, from)
		return fmt.Errorf("write the container's output: %w", err)
	}
	return nil
}

// fifos holds the caller's ends of a task's standard streams. Read stdout and stderr only after creating the task,
// because a FIFO without a writer returns EOF.
type fifos struct {
	dir                   string
	stdin, stdout, stderr *os.File
}

func openFIFOs() (*fifos, error) {
	dir, err := os.MkdirTemp("/run", "stellar-task-") // Use /run, because the shim may have a private /tmp.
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
	_, _, _ = f.stdin.Close(), f.stdout.Close(), f.stderr.Close() // The files may be nil or already closed.
	_ = os.RemoveAll(f.dir)                                       // If this fails, the next reboot empties /run.
}
