package agent

import (
	"context"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// slowFiles is a NameFiles whose mounts time out in one process.
type slowFiles struct {
	mu        sync.Mutex // guards all below
	slowPID   int
	onlyHosts bool // resolv.conf is mounted before the timeout
	calls     int
	complete  map[int]bool // by PID: the last mount has succeeded
}

func (*slowFiles) Hostname(Process, string) (string, error) { return "", nil }

func (*slowFiles) Withdraw(context.Context, Named, bool) error { return nil }

func (f *slowFiles) Mount(_ context.Context, n Named) (ResolvConf, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls++
	f.complete[n.PID] = n.PID != f.slowPID
	switch {
	case f.complete[n.PID]:
		return ResolvConf{State: ResolvConfStellar}, nil
	case f.onlyHosts:
		return ResolvConf{State: ResolvConfStellar}, context.DeadlineExceeded
	}
	return ResolvConf{State: ResolvConfFailed, Reason: "timeout"}, context.DeadlineExceeded
}

func (f *slowFiles) setSlow(pid int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.slowPID = pid
}

func (f *slowFiles) state(pid int) (complete bool, calls int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.complete[pid], f.calls
}

// TestTimedOutMountIsRetried checks that the agent retries a mount of resolv.conf and hosts until it succeeds, without
// any event or listing, and then stops.
func TestTimedOutMountIsRetried(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                               string
		docker, sidecar, repair, onlyHosts bool
	}{
		{name: "containerd"},
		{name: "Docker", docker: true},
		{name: "only hosts", onlyHosts: true},
		{name: "sidecar", sidecar: true},
		{name: "repair", repair: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			withAgent(t, func(b *bed) {
				f := &slowFiles{onlyHosts: tt.onlyHosts, complete: map[int]bool{}}
				b.a.cfg.NameFiles = f
				if tt.docker {
					b.c.change = func(c *events.Container) { c.Docker = &dockerstate.Container{Revision: 7, Labels: networked} }
				}
				x := b.running("web", networked)
				pid := x.proc.pid
				if tt.repair {
					f.setSlow(pid)
					b.a.mu.Lock()
					b.a.hintLocked(subject{Key: x.Key}).repair = true
					b.a.mu.Unlock()
					b.a.queue.add(subject{Key: x.Key})
				} else {
					pid = b.startSlowly(f, x, tt.sidecar)
				}
				b.wait(10 * time.Minute)
				if complete, _ := f.state(pid); complete {
					b.Error("the mount has not timed out")
				}
				f.setSlow(0)
				b.wait(2 * retryMax)
				complete, calls := f.state(pid)
				if !complete {
					b.Error("the mount was not retried")
				}
				for _, e := range b.a.Endpoints() {
					if e.State != StateAttached || e.ResolvConf.State != ResolvConfStellar {
						b.Errorf("%s is %s, and its resolv.conf is %+v", e.Key, e.State, e.ResolvConf)
					}
				}
				b.wait(10 * time.Minute)
				if _, later := f.state(pid); later != calls {
					b.Errorf("%d more mounts after the success", later-calls)
				}
			})
		})
	}
}

// startSlowly starts a container whose mounts time out, and returns its PID. A sidecar shares the network of main.
func (b *bed) startSlowly(f *slowFiles, main *fakeContainer, sidecar bool) int {
	var x *fakeContainer
	if sidecar {
		x = b.c.create(key("slow"), map[string]string{nerdctlstate.Networks: `["container:` + main.ID + `"]`}, joining(main.proc.ns))
	} else {
		x = b.c.create(key("slow"), networked)
	}
	b.wait(time.Second)
	f.mu.Lock() // No mount may precede the assignment.
	pid := b.c.task(x).pid
	f.slowPID = pid
	f.mu.Unlock()
	b.wait(10 * time.Millisecond)
	b.c.run(x)
	return pid
}
