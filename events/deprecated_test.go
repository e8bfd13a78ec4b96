package events

import (
	"errors"
	"testing"
)

func TestDeprecatedLookTask(t *testing.T) {
	f := newFake(t)
	f.start(t)
	running, stopped := Key{"default", "running"}, Key{"default", "stopped"}
	f.create(running, 42)
	f.create(stopped, 43)
	f.mu.Lock()
	delete(f.tasks, stopped)
	f.mu.Unlock()
	c, r := watch(t, patient(f.address))
	r.waitSynced(t, 1)

	if task, err := c.LookTask(t.Context(), running); err != nil || task == nil || *task != (Task{42, TaskRunning}) {
		t.Errorf("running container: %+v, %v", task, err)
	}
	if task, err := c.LookTask(t.Context(), stopped); err != nil || task != nil {
		t.Errorf("container without a task: %+v, %v", task, err)
	}
	if task, err := c.LookTask(t.Context(), Key{"other", "running"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("missing container: %+v, %v; want ErrNotFound", task, err)
	}
}
