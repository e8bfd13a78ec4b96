package events

import (
	"cmp"
	"context"
	"fmt"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Look reads one container with everything that is known of it now: record,
// spec, image labels and task. It takes one to two milliseconds.
//
// ErrNotFound means that containerd has no such container, and is returned only
// while Run holds a proven connection; without one the answer is
// ErrNotConnected. Any other error means "unknown" too. A task is nil only if
// containerd has none under the same condition; when its state could not be had
// it is TaskUnknown, and Look still succeeds. A nil task does not prove that the
// process is gone: containerd forgets a task whose shim died.
func (c *Client) Look(ctx context.Context, key Key) (Container, error) {
	ctx, cancel := context.WithCancel(inNamespace(ctx, key.Namespace))
	defer cancel()

	var task *Task
	var exitStatus uint32
	var g errgroup.Group
	g.Go(func() (err error) {
		task, exitStatus, err = c.taskAndExit(ctx, key)
		return err
	})
	ctr, err := c.recordAndImage(ctx, key)
	if err != nil {
		cancel()
	}
	taskErr := g.Wait()
	if err := cmp.Or(err, taskErr); err != nil {
		return Container{}, err
	}
	ctr.Task, ctr.ExitStatus = task, exitStatus
	return ctr, ctx.Err()
}

// LookRecord is Look without the task, which is nil. containerd 1.x answers for a
// task that is being created only at the end of that, which may wait for the caller.
func (c *Client) LookRecord(ctx context.Context, key Key) (Container, error) {
	ctr, err := c.recordAndImage(inNamespace(ctx, key.Namespace), key)
	if err != nil {
		return Container{}, err
	}
	return ctr, ctx.Err()
}

func (c *Client) recordAndImage(ctx context.Context, key Key) (Container, error) {
	ctr, err := c.record(ctx, key)
	if err == nil && ctr.HasImage && ctr.Docker == nil {
		ctr.ImageLabels, ctr.ImageKnown, ctr.ImageLimit = c.imageLabels(ctx, &ctr)
	}
	return ctr, err
}

// record reads the container's record and spec.
func (c *Client) record(ctx context.Context, key Key) (Container, error) {
	if err := c.records.Acquire(ctx, 1); err != nil {
		return Container{}, fmt.Errorf("inspect %s: %w", key, err)
	}
	defer c.records.Release(1)
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: key.ID})
	switch {
	case err == nil:
	case status.Code(err) != codes.NotFound:
		return Container{}, fmt.Errorf("inspect %s: %w", key, unreachable(err))
	case !c.connected():
		return Container{}, fmt.Errorf("inspect %s: %w", key, ErrNotConnected)
	default:
		return Container{}, fmt.Errorf("%s: %w", key, ErrNotFound)
	}
	if resp.GetContainer().GetID() != key.ID {
		return Container{}, fmt.Errorf("inspect %s: containerd returned container %q", key, resp.GetContainer().GetID())
	}
	return c.withSpec(ctx, key.Namespace, resp.GetContainer()), nil
}

// withSpec is fromRecord with what the spec says.
func (c *Client) withSpec(ctx context.Context, ns string, r *containersapi.Container) Container {
	ctr := c.fromRecord(ns, r)
	ctr.HasImage = ctr.Image != ""
	ctr.UserRoot = r.GetSnapshotKey() == ""
	if err := ctr.readSpec(r.GetSpec()); err != nil {
		ctr.UserRoot = true
		c.log.Debug("spec could not be read", "container", ctr.Key.String(), "error", err)
	}
	c.readDocker(ctx, &ctr, r)
	return ctr
}

// task reads the task. The only error is the caller's context.
func (c *Client) task(ctx context.Context, key Key) (*Task, error) {
	task, _, err := c.taskAndExit(ctx, key)
	return task, err
}

func (c *Client) taskAndExit(ctx context.Context, key Key) (*Task, uint32, error) {
	callCtx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.tasks.Get(callCtx, &tasksapi.GetRequest{ContainerID: key.ID})
	switch {
	case err == nil:
		task := fromProcess(resp.GetProcess())
		return &task, resp.GetProcess().GetExitStatus(), nil
	case ctx.Err() != nil:
		return nil, 0, ctx.Err()
	case status.Code(err) == codes.NotFound && c.connected():
		return nil, 0, nil
	}
	c.log.Debug("task could not be read", "container", key.String(), "error", err)
	return &Task{Status: TaskUnknown}, 0, nil
}

// connected reports whether answers come from the server whose event stream is
// proven. Ask after the call, not before.
func (c *Client) connected() bool {
	proven := c.proven.Load()
	return proven != 0 && proven == c.dials.Load()
}

func (c *Client) fromRecord(ns string, r *containersapi.Container) Container {
	labels := r.GetLabels()
	if c.cfg.KeepLabel != nil { // a map does not shrink, so what is kept gets one of its own
		labels = make(map[string]string)
		for key, value := range r.GetLabels() {
			if c.cfg.KeepLabel(key) {
				labels[key] = value
			}
		}
	}
	return Container{
		Key:           Key{Namespace: ns, ID: r.GetID()},
		Created:       asTime(r.GetCreatedAt()),
		Updated:       asTime(r.GetUpdatedAt()),
		Image:         r.GetImage(),
		Labels:        labels,
		Runtime:       r.GetRuntime().GetName(),
		RuntimeBinary: runtimeBinary(r),
		CNI:           hasCNI(r.GetLabels(), r.GetExtensions()),
	}
}

func asTime(ts *timestamppb.Timestamp) time.Time {
	if ts == nil {
		return time.Time{}
	}
	return ts.AsTime()
}

func fromProcess(p *tasktypes.Process) Task {
	t := Task{PID: p.GetPid()}
	switch p.GetStatus() {
	case tasktypes.Status_CREATED:
		t.Status = TaskCreated
	case tasktypes.Status_RUNNING:
		t.Status = TaskRunning
	case tasktypes.Status_PAUSED, tasktypes.Status_PAUSING:
		t.Status = TaskPaused
	case tasktypes.Status_STOPPED:
		t.Status = TaskStopped
	default:
		t.Status = TaskUnknown
	}
	return t
}
