package events

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// These tests run against real containerds and need root.

// eachContainerd runs a test with a private containerd of each version.
func eachContainerd(t *testing.T, test func(t *testing.T, ctrd *testx.Containerd)) {
	t.Helper()
	for _, v := range testx.Versions() {
		t.Run("v"+string(v), func(t *testing.T) {
			t.Parallel()
			test(t, testx.StartContainerd(t, testx.Options{Version: v, Images: []testx.Image{testx.MustBusybox(t)}}))
		})
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestContainerdLifecycle(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		c, r := watch(t, patient(ctrd.Address))
		r.waitSynced(t, 1)
		key := Key{"default", "life"}
		must(t, ctrd.Run(testx.Run{ID: key.ID}))
		pid, err := ctrd.TaskPID(key.Namespace, key.ID)
		must(t, err)
		for _, topic := range []Topic{ContainerCreate, TaskCreate, TaskStart} {
			r.wait(t, string(topic), func() bool { return r.hinted(key, topic) })
		}
		r.mu.Lock()
		for _, h := range r.hints {
			if h.Topic == TaskCreate && (int(h.PID) != pid || h.Bundle == "" || h.Checkpoint) {
				t.Errorf("task create: %+v, want pid %d", h, pid)
			}
		}
		before := len(r.hints)
		r.mu.Unlock()

		const execCount = 8
		execs(t, ctrd, key, execCount)
		// The events come a moment after the answers, and make no hints to wait for.
		wait.Until(t, "exec events are counted", func() error {
			if n := c.Stats().Execs; n < execCount {
				return fmt.Errorf("%d of %d", n, execCount)
			}
			return nil
		})
		r.mu.Lock()
		if after := len(r.hints); after != before {
			t.Errorf("execs made hints: %+v", r.hints[before:])
		}
		r.mu.Unlock()

		_, err = ctrd.Ctr("containers", "label", key.ID, "a=b")
		must(t, err)
		_, err = ctrd.Ctr("task", "kill", "-s", "KILL", key.ID)
		must(t, err)
		r.wait(t, "task exit", func() bool { return r.hinted(key, TaskExit) })
		_, err = ctrd.Ctr("task", "rm", key.ID)
		must(t, err)
		_, err = ctrd.Ctr("containers", "rm", key.ID)
		must(t, err)
		// A shim of 2.x that has no task left may end before its last event is out,
		// so /tasks/delete is not waited for here.
		for _, topic := range []Topic{ContainerUpdate, ContainerDelete} {
			r.wait(t, string(topic), func() bool { return r.hinted(key, topic) })
		}
		_, err = ctrd.Ctr("namespaces", "create", "short")
		must(t, err)
		_, err = ctrd.Ctr("namespaces", "rm", "short")
		must(t, err)
		r.wait(t, "namespace delete", func() bool { return r.hinted(Key{Namespace: "short"}, NamespaceDelete) })
		s := c.Stats()
		if s.DecodeErrors != 0 || s.Unknown != 0 {
			t.Errorf("stats %+v", s)
		}
	})
}

// execs runs n execs, a few at a time.
func execs(t *testing.T, ctrd *testx.Containerd, key Key, n int) {
	t.Helper()
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			for i := worker; i < n; i += 4 {
				if _, err := ctrd.Exec(key.Namespace, key.ID, "true"); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// Containers are created while a client starts: each is listed or hinted.
func TestContainerdNothingMissed(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		const n = 24
		created := make(chan error, 1)
		started := make(chan struct{})
		go func() {
			var wg sync.WaitGroup
			var once sync.Once
			errs := make([]error, n)
			for worker := range 4 {
				wg.Go(func() {
					for i := worker; i < n; i += 4 {
						errs[i] = ctrd.Create(testx.Run{ID: fmt.Sprintf("many-%d", i)})
						if i >= n/4 {
							once.Do(func() { close(started) })
						}
					}
				})
			}
			wg.Wait()
			created <- errors.Join(errs...)
		}()
		<-started
		_, r := watch(t, patient(ctrd.Address))
		must(t, <-created)
		r.waitSynced(t, 1)
		// However the race went, one was listed, and this one can only be hinted.
		must(t, ctrd.Create(testx.Run{ID: "late"}))
		r.wait(t, "hint after the listing", func() bool { return r.hinted(Key{"default", "late"}, ContainerCreate) })
		r.wait(t, "trace of every container", func() bool {
			for i := range n {
				key := Key{"default", fmt.Sprintf("many-%d", i)}
				listed := slices.ContainsFunc(r.listings[0].Containers, func(c Container) bool { return c.Key == key })
				if !listed && !r.hinted(key, ContainerCreate) {
					return false
				}
			}
			return true
		})
	})
}

func TestContainerdLook(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		busybox := testx.MustBusybox(t)
		brings := busybox.WithLabels("docker.io/stellar/brings:test", map[string]string{"stellar.io/network": "true", "other": "x"})
		must(t, ctrd.Import("default", brings))
		several := busybox.WithLabels("docker.io/stellar/several:test", map[string]string{"here": "yes"})
		several.Others = []testx.Variant{{Architecture: "s390x", Labels: map[string]string{"here": "no"}}}
		must(t, ctrd.Import("default", several))
		ns := pinNetNS(t)
		rootfs := filepath.Join(ctrd.Dir, "rootfs")
		must(t, os.MkdirAll(rootfs, 0o755))

		for _, r := range []testx.Run{
			{ID: "plain", Labels: map[string]string{"stellar.io/network": "true"}, Annotations: map[string]string{"stellar.io/ip": "172.16.0.9"}},
			{ID: "brings", Image: brings.Name, Labels: map[string]string{"mine": "1"}},
			{ID: "several", Image: several.Name},
			{ID: "host", HostNet: true},
			{ID: "path", NetNSPath: ns},
			{ID: "bare", RootFS: rootfs},
			{ID: "cni", Labels: map[string]string{nerdctlstate.Networks: `["bridge"]`}},
		} {
			must(t, ctrd.Create(r))
		}
		must(t, ctrd.Run(testx.Run{ID: "runs", Flags: []string{"--runc-binary", "runc"}}))

		c, r := watch(t, patient(ctrd.Address))
		r.waitSynced(t, 1)
		look := func(id string) Container {
			t.Helper()
			ctr, err := c.Look(t.Context(), Key{"default", id})
			must(t, err)
			if age := time.Since(ctr.Created); age < 0 || age > time.Hour || ctr.Runtime != "io.containerd.runc.v2" {
				t.Errorf("%s: created %s ago with %q", id, age, ctr.Runtime)
			}
			return ctr
		}

		plain := look("plain")
		if plain.Labels["stellar.io/network"] != "true" || plain.Annotations["stellar.io/ip"] != "172.16.0.9" ||
			!plain.HasImage || !plain.ImageKnown || len(plain.ImageLabels) != 0 || plain.NetNS != NetNSNew || plain.CNI || plain.Task != nil {
			t.Errorf("plain: %+v", plain)
		}
		checkStoreHostname(t, c, look)
		// ctr has merged the image's labels into the container's; the image shows which.
		br := look("brings")
		want := map[string]string{"stellar.io/network": "true", "other": "x"}
		if diff := cmp.Diff(want, br.ImageLabels); diff != "" || br.Labels["stellar.io/network"] != "true" || br.Labels["mine"] != "1" {
			t.Errorf("brings: %v %s", br.Labels, diff)
		}
		if sv := look("several"); sv.ImageLabels["here"] != "yes" || sv.Labels["here"] != "yes" {
			t.Errorf("several: %v %v", sv.ImageLabels, sv.Labels)
		}
		if h := look("host"); h.NetNS != NetNSHost {
			t.Errorf("host: %+v", h)
		}
		if p := look("path"); p.NetNS != NetNSPath || p.NetNSPath != ns {
			t.Errorf("path: %+v", p)
		}
		if b := look("bare"); b.HasImage || b.ImageKnown || b.NetNS != NetNSNew {
			t.Errorf("bare: %+v", b)
		}
		if !look("cni").CNI {
			t.Error("cni: not seen")
		}
		if got := look("runs").RuntimeBinary; got != "runc" || plain.RuntimeBinary != "" {
			t.Errorf("the runtime's binary is %q with --runc-binary runc, and %q without it", got, plain.RuntimeBinary)
		}
		pid, err := ctrd.TaskPID("default", "runs")
		must(t, err)
		if task := look("runs").Task; task == nil || *task != (Task{uint32(pid), TaskRunning}) {
			t.Errorf("runs: %+v, want pid %d", task, pid)
		}
		_, err = ctrd.Ctr("images", "rm", brings.Name)
		must(t, err)
		if gone := look("brings"); !gone.HasImage || gone.ImageKnown {
			t.Errorf("image removed: %+v", gone)
		}
		for _, key := range []Key{{"other", "plain"}, {"default", "nobody"}, {"no-such-namespace", "x"}} {
			if _, err := c.Look(t.Context(), key); !errors.Is(err, ErrNotFound) {
				t.Errorf("%s: %v", key, err)
			}
		}
	})
}

// pinNetNS makes a network namespace and returns a path to it. The thread that
// entered it is given up with its goroutine.
func pinNetNS(t *testing.T) string {
	t.Helper()
	paths, done := make(chan string), make(chan struct{})
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
			t.Error(err)
		}
		paths <- fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), syscall.Gettid())
		<-done
	}()
	t.Cleanup(func() { close(done) })
	return <-paths
}

// containerd dies and comes back: the outage is reported, the listing is
// complete again, tasks have lived on.
func checkStoreHostname(t *testing.T, c *Client, look func(id string) Container) {
	t.Helper()
	// Not every version of ctr has --hostname, so write the user's host name as that flag would.
	ctx := inNamespace(t.Context(), "default")
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: "bare"})
	must(t, err)
	resp.Container.Spec.Value = append([]byte(`{"hostname":"chosen",`), resp.Container.Spec.Value[1:]...)
	_, err = c.containers.Update(ctx, &containersapi.UpdateContainerRequest{Container: resp.Container})
	must(t, err)

	plain, named := look("plain"), look("bare")
	for _, name := range []string{"first", "second", ""} {
		must(t, c.StoreHostname(t.Context(), plain.Key, plain.Created, name))
		if got := look("plain"); got.StoredHostname != name || got.Hostname != "" {
			t.Errorf("after storing %q, the host name is %q, and the stored one %q", name, got.Hostname, got.StoredHostname)
		}
	}
	must(t, c.StoreHostname(t.Context(), plain.Key, plain.Created.Add(-time.Second), "earlier-container"))
	must(t, c.StoreHostname(t.Context(), named.Key, named.Created, "given"))
	must(t, c.StoreHostname(t.Context(), Key{"default", "removed"}, plain.Created, "given"))
	for _, want := range []Container{plain, named} {
		got := look(want.ID)
		got.Updated = want.Updated
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s has changed (-want +got):\n%s", want.ID, diff)
		}
	}
}

func TestContainerdRestart(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		c, r := watch(t, patient(ctrd.Address))
		r.waitSynced(t, 1)
		if pid := c.ServerPID(); pid != ctrd.PID() {
			t.Errorf("server pid %d, want %d", pid, ctrd.PID())
		}
		version, err := c.Version(t.Context())
		must(t, err)
		out, err := ctrd.Ctr("version")
		must(t, err)
		if _, server, _ := strings.Cut(out, "Server:"); !slices.Contains(strings.Fields(server), version) {
			t.Errorf("version %q; ctr says:\n%s", version, out)
		}
		key := Key{"default", "survivor"}
		must(t, ctrd.Run(testx.Run{ID: key.ID}))
		pid, err := ctrd.TaskPID(key.Namespace, key.ID)
		must(t, err)
		must(t, ctrd.Kill9())
		r.wait(t, "report of the outage", func() bool { return slices.Contains(r.states, false) })
		if _, err := c.Look(t.Context(), key); !errors.Is(err, ErrNotConnected) {
			t.Errorf("Look during the outage: %v", err)
		}
		must(t, ctrd.Start())
		r.waitSynced(t, 2)
		r.mu.Lock()
		first, second := r.listings[0], r.listings[1]
		r.mu.Unlock()
		if first.ServerID == "" || first.ServerID != second.ServerID || first.ServerPID == second.ServerPID || second.ServerPID != ctrd.PID() {
			t.Errorf("servers %s %d and %s %d", first.ServerID, first.ServerPID, second.ServerID, second.ServerPID)
		}
		if len(second.Containers) != 1 || second.Containers[0].Key != key || second.Containers[0].Task == nil ||
			*second.Containers[0].Task != (Task{uint32(pid), TaskRunning}) {
			t.Errorf("listed %+v", second.Containers)
		}
		must(t, ctrd.Remove(key.Namespace, key.ID))
		r.wait(t, "hint after the restart", func() bool { return r.hinted(key, ContainerDelete) })
	})
}

// A containerd that has stopped answering, its socket open, counts as gone.
func TestContainerdFrozen(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		_, r := watch(t, Config{Address: ctrd.Address, ProbeEvery: 200 * time.Millisecond, ConnectTimeout: time.Second, MaxBackoff: time.Second})
		r.waitSynced(t, 1)
		must(t, syscall.Kill(ctrd.PID(), syscall.SIGSTOP))
		// The short timeouts may have ended earlier connections too: the last state counts.
		var listings int
		r.wait(t, "report", func() bool {
			listings = len(r.listings)
			return !r.states[len(r.states)-1]
		})
		must(t, syscall.Kill(ctrd.PID(), syscall.SIGCONT))
		r.waitSynced(t, listings+1)
	})
}

// A record can be deleted while its task runs.
func TestContainerdOrphan(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		cfg := patient(ctrd.Address)
		cfg.RelistEvery = 200 * time.Millisecond
		c, r := watch(t, cfg)
		r.waitSynced(t, 1)
		key := Key{"default", "orphan"}
		must(t, ctrd.Run(testx.Run{ID: key.ID}))
		pid, err := ctrd.TaskPID(key.Namespace, key.ID)
		must(t, err)
		_, err = c.containers.Delete(inNamespace(t.Context(), key.Namespace), &containersapi.DeleteContainerRequest{ID: key.ID})
		must(t, err)
		r.wait(t, "hint", func() bool { return r.hinted(key, ContainerDelete) })
		r.wait(t, "orphan", func() bool {
			last := r.listings[len(r.listings)-1]
			return len(last.Containers) == 0 && slices.Equal(last.Orphans, []Orphan{{key, Task{uint32(pid), TaskRunning}}})
		})
		if _, err := c.Look(t.Context(), key); !errors.Is(err, ErrNotFound) {
			t.Errorf("Look: %v", err)
		}
	})
}

// Whoever reads events sees nothing of us while nothing happens. The first probes make no
// namespace, and can be decoded.
func TestContainerdProbesDisturbNobody(t *testing.T) {
	eachContainerd(t, func(t *testing.T, ctrd *testx.Containerd) {
		// The image's import has scheduled a garbage collection, which on a busy machine is
		// seconds away. It changes the database without an event, and so is a reason to probe.
		for _, args := range [][]string{{"leases", "create", "--id", "gc"}, {"leases", "delete", "--sync", "gc"}} {
			_, err := ctrd.Ctr(args...)
			must(t, err)
		}
		// listen is what `ctr events` says meanwhile; it ends by its deadline.
		listen := func(meanwhile func()) (string, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			type answer struct {
				out string
				err error
			}
			done := make(chan answer, 1)
			go func() {
				out, err := ctrd.CtrContext(ctx, "events")
				done <- answer{out, err}
			}()
			meanwhile()
			a := <-done
			return a.out, a.err
		}
		var c *Client
		if out, err := listen(func() {
			var r *recorder
			cfg := patient(ctrd.Address)
			cfg.ProbeEvery = 50 * time.Millisecond
			c, r = watch(t, cfg)
			r.waitSynced(t, 1)
		}); strings.Contains(err.Error(), "unmarshal") {
			t.Errorf("ctr events: %q, %v", out, err)
		}
		if out, err := listen(func() {}); out != "" || strings.Contains(err.Error(), "unmarshal") {
			t.Errorf("ctr events while nothing happens: %q, %v", out, err)
		}
		namespaces, err := ctrd.Ctr("namespaces", "ls", "-q")
		must(t, err)
		if got := strings.Fields(namespaces); !slices.Equal(got, []string{"default"}) {
			t.Errorf("namespaces %v", got)
		}
		if s := c.Stats(); !s.Connected || s.Reconnects != 0 {
			t.Errorf("stats %+v", s)
		}
	})
}
