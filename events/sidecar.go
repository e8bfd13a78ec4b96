package events

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

const (
	stopSignalLabel    = "io.containerd.image.config.stop-signal"
	defaultStopTimeout = 10 // seconds
)

// SidecarRestart describes the restart of a nerdctl container that shares another container's network namespace.
type SidecarRestart struct {
	Key
	PID      int    // the PID of the task to stop, or 0 if no task is running
	Owner    string // the ID of the container that owns the namespace
	OwnerPID int
	// Wanted reports whether the restart should proceed. It is called before the new task is created, and again before
	// the program starts.
	Wanted func(*Container) bool
}

// errWithdrawn is returned when a restart is no longer needed.
var errWithdrawn = errors.New("the restart is no longer wanted")

// RestartSidecar stops the sidecar as nerdctl would, and starts a new task. It verifies OwnerPID both before and after
// creating the task, so that the program never runs in an unrelated process's namespace. It returns nil if the
// container was removed, no longer needs a restart, or was restarted by someone else.
func (c *Client) RestartSidecar(ctx context.Context, r SidecarRestart) error {
	err := c.restartSidecar(inNamespace(ctx, r.Namespace), r)
	if err == nil || errors.Is(err, errWithdrawn) || errors.Is(err, ErrNotFound) {
		return nil
	}
	return fmt.Errorf("restart %s: %w", r.Key, err)
}

func (c *Client) restartSidecar(ctx context.Context, r SidecarRestart) error {
	if err := c.stillWanted(ctx, r); err != nil {
		return err
	}
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: r.ID})
	if err != nil {
		return err
	}
	record := resp.GetContainer()
	if err := c.endTask(ctx, r, record.GetLabels()); err != nil {
		return err
	}
	if err := c.stillWanted(ctx, r); err != nil {
		return err
	}
	if record.Spec.Value, err = withNetNS(record.GetSpec(), fmt.Sprintf("/proc/%d/ns/net", r.OwnerPID)); err != nil {
		return err
	}
	if _, err := c.containers.Update(ctx, &containersapi.UpdateContainerRequest{Container: record, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"spec"}}}); err != nil {
		return fmt.Errorf("update spec: %w", err)
	}
	output := record.GetLabels()[nerdctlstate.LogURI]
	if output == "none" {
		output = ""
	}
	if err := c.createTask(ctx, record, &tasksapi.CreateTaskRequest{Stdout: output, Stderr: output, Terminal: hasTerminal(record.GetSpec())}); err != nil {
		return err
	}
	return c.startTask(ctx, r.ID, c.stillWanted(ctx, r))
}

// stillWanted returns errWithdrawn if the sidecar should no longer run, or if the main container is no longer running
// as r.OwnerPID.
func (c *Client) stillWanted(ctx context.Context, r SidecarRestart) error {
	record, err := c.record(ctx, r.Key)
	if err != nil {
		return err
	}
	owner, err := c.task(ctx, Key{Namespace: r.Namespace, ID: r.Owner})
	ownerUnchanged := owner != nil && owner.Status == TaskRunning && int(owner.PID) == r.OwnerPID
	if err == nil && (!r.Wanted(&record) || !ownerUnchanged) {
		return errWithdrawn
	}
	return err
}

// endTask stops the sidecar's task if it is still running as r.PID, and then deletes the stopped task.
func (c *Client) endTask(ctx context.Context, r SidecarRestart, labels map[string]string) error {
	task, err := c.task(ctx, r.Key)
	switch {
	case err != nil || task == nil:
		return err
	case task.Status == TaskStopped:
	case int(task.PID) != r.PID:
		return errWithdrawn
	default:
		seconds, err := strconv.Atoi(labels[nerdctlstate.StopTimeout])
		if err != nil {
			seconds = defaultStopTimeout
		}
		// If Kill fails, the Wait below still returns when ctx ends.
		kill := time.AfterFunc(time.Duration(seconds)*time.Second, func() { _ = c.Kill(ctx, r.Key, r.PID) })
		defer kill.Stop()
		if err := c.signal(ctx, r.ID, stopSignal(labels[stopSignalLabel])); err != nil {
			return fmt.Errorf("stop task: %w", err)
		}
		if _, err := c.tasks.Wait(ctx, &tasksapi.WaitRequest{ContainerID: r.ID}); ignoreNotFound(err) != nil {
			return fmt.Errorf("stop task: %w", err)
		}
		// If the user ran `nerdctl stop` meanwhile, keep the task, which holds the exit code.
		if err := c.stillWanted(ctx, r); err != nil {
			return err
		}
	}
	_, err = c.tasks.Delete(ctx, &tasksapi.DeleteTaskRequest{ContainerID: r.ID})
	return ignoreNotFound(err)
}

// stopSignal parses a signal number, or a name such as SIGQUIT or QUIT. It defaults to SIGTERM.
func stopSignal(text string) syscall.Signal {
	number, _ := strconv.Atoi(text) // number is 0 if text is a name.
	return cmp.Or(syscall.Signal(number), unix.SignalNum("SIG"+strings.TrimPrefix(strings.ToUpper(text), "SIG")), syscall.SIGTERM)
}
