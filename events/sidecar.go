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

	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

const (
	stopSignalLabel    = "io.containerd.image.config.stop-signal"
	defaultStopTimeout = 10 // seconds
)

// SidecarRestart describes the restart of a container of nerdctl in the network namespace of another.
type SidecarRestart struct {
	Key
	PID      int    // of the task that is to be stopped; 0: none runs
	Owner    string // the other container's id
	OwnerPID int
	// Wanted is asked before the new task is created, and again before its program starts.
	Wanted func(*Container) bool
}

// errWithdrawn ends a restart whose reason is gone.
var errWithdrawn = errors.New("the restart is no longer wanted")

// RestartSidecar stops the sidecar as nerdctl would, and starts a new task. Its program runs only if
// OwnerPID was the owner's from before the task's creation until after it, so it never runs in another
// process's namespace. It is no error if the container is gone, unwanted or restarted by somebody else.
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

// stillWanted returns errWithdrawn if the sidecar is not to run, or its owner has another task.
func (c *Client) stillWanted(ctx context.Context, r SidecarRestart) error {
	record, err := c.record(ctx, r.Key)
	if err != nil {
		return err
	}
	owner, err := c.task(ctx, Key{Namespace: r.Namespace, ID: r.Owner})
	if err == nil && (!r.Wanted(&record) || owner == nil || owner.Status != TaskRunning || int(owner.PID) != r.OwnerPID) {
		return errWithdrawn
	}
	return err
}

// endTask stops the task r.PID, and deletes a task that has stopped.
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
		kill := time.AfterFunc(time.Duration(seconds)*time.Second, func() { _ = c.Kill(ctx, r.Key, r.PID) }) // after a failure, Wait ends with ctx
		defer kill.Stop()
		if err := c.signal(ctx, r.ID, stopSignal(labels[stopSignalLabel])); err != nil {
			return fmt.Errorf("stop task: %w", err)
		}
		if _, err := c.tasks.Wait(ctx, &tasksapi.WaitRequest{ContainerID: r.ID}); ignoreNotFound(err) != nil {
			return fmt.Errorf("stop task: %w", err)
		}
		if err := c.stillWanted(ctx, r); err != nil { // `nerdctl stop` keeps the task, for its exit code
			return err
		}
	}
	_, err = c.tasks.Delete(ctx, &tasksapi.DeleteTaskRequest{ContainerID: r.ID})
	return ignoreNotFound(err)
}

// stopSignal reads a name such as SIGQUIT or QUIT, or a number.
func stopSignal(text string) syscall.Signal {
	number, _ := strconv.Atoi(text) // 0 for a name
	return cmp.Or(syscall.Signal(number), unix.SignalNum("SIG"+strings.TrimPrefix(strings.ToUpper(text), "SIG")), syscall.SIGTERM)
}
