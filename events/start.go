package events

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"syscall"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	snapshotsapi "github.com/containerd/containerd/api/services/snapshots/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The functions in this file require a context that carries the container's containerd namespace.

// createTask creates a task for a container, using the standard streams given in request. The task's program does not
// run until startTask is called.
func (c *Client) createTask(ctx context.Context, r *containersapi.Container, request *tasksapi.CreateTaskRequest) error {
	request.ContainerID = r.GetID()
	if r.GetSnapshotKey() != "" {
		root, err := c.snapshots.Mounts(ctx, &snapshotsapi.MountsRequest{Snapshotter: r.GetSnapshotter(), Key: r.GetSnapshotKey()})
		if err != nil {
			return fmt.Errorf("read the root's mounts: %w", err)
		}
		request.Rootfs = root.GetMounts()
	}
	if label := mountLabel(r.GetSpec()); label != "" {
		for _, m := range request.Rootfs {
			m.Options = append(m.Options, "context="+strconv.Quote(label))
		}
	}
	if _, err := c.tasks.Create(ctx, request); err != nil {
		return fmt.Errorf("create task: %w", err)
	}
	return nil
}

// startTask starts a task that createTask has created. If the start fails, it deletes the task.
//
// A caller may find at the last moment that the task should no longer run, and pass the reason as refusal. startTask
// then deletes the task without starting it, and returns an error that wraps refusal.
func (c *Client) startTask(ctx context.Context, id string, refusal error) error {
	err := refusal
	if err == nil {
		_, err = c.tasks.Start(ctx, &tasksapi.StartRequest{ContainerID: id})
	}
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.CallTimeout)
	defer cancel()
	// Deleting a task that has not started also kills it.
	_, deleteErr := c.tasks.Delete(ctx, &tasksapi.DeleteTaskRequest{ContainerID: id})
	return fmt.Errorf("start task: %w", errors.Join(err, ignoreNotFound(deleteErr)))
}

// signal sends a signal to the init process, if there is one.
func (c *Client) signal(ctx context.Context, id string, sig syscall.Signal) error {
	_, err := c.tasks.Kill(ctx, &tasksapi.KillRequest{ContainerID: id, Signal: uint32(sig)})
	return ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}
