package hold

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// first prints the time of the first instruction, or nearly, in hundredths of a
// second after boot, and ends.
var first = []string{"cut", "-d", " ", "-f1", "/proc/uptime"}

func startContainerd(t testing.TB, v testx.Version) (*testx.Containerd, string) {
	t.Helper()
	testx.NeedContainerd(t, v)
	c := testx.StartContainerd(t, testx.Options{Version: v, Images: []testx.Image{testx.MustBusybox(t)}})
	return c, filepath.Join(c.Dir, "state")
}

func onEach(t *testing.T, test func(t *testing.T, c *testx.Containerd, state string)) {
	for _, v := range testx.Versions() {
		t.Run("containerd "+string(v), func(t *testing.T) {
			c, state := startContainerd(t, v)
			test(t, c, state)
		})
	}
}

// startGate wraps an OCI runtime so that `start` waits until the test opens the gate for
// the container. Without it the holder races the runtime, and may lose on a busy machine;
// section Ready of `make bench` measures how often.
type startGate struct {
	t     testing.TB
	dir   string
	flags []string // for ctr run
}

func newStartGate(t testing.TB, c *testx.Containerd, runtime string) *startGate {
	t.Helper()
	need.Programs(t, runtime, "sleep")
	g := &startGate{t: t, dir: filepath.Join(c.Dir, "gate")}
	wrapper := filepath.Join(g.dir, "runtime")
	g.flags = []string{"--runc-binary", wrapper}
	script := fmt.Sprintf(`#!/bin/sh
for arg; do verb=$id id=$arg; done
if [ "$verb" = start ]; then
	left=%d
	until [ -e "%s/$id.open" ]; do
		[ $((left -= 1)) -gt 0 ] || { echo "the start gate was never opened" >&2; exit 1; }
		sleep 0.05
	done
fi
exec %s "$@"
`, wait.Timeout/(50*time.Millisecond), g.dir, runtime)
	must(t, os.Mkdir(g.dir, 0o700))
	must(t, os.WriteFile(wrapper, []byte(script), 0o700))
	return g
}

func (g *startGate) open(id string) {
	if err := os.WriteFile(filepath.Join(g.dir, id+".open"), nil, 0o600); err != nil {
		g.t.Error(err)
	}
}

// TestBursts: containers that start at the same time are all stopped in their exec, and
// run when they are released.
func TestBursts(t *testing.T) {
	onEach(t, func(t *testing.T, c *testx.Containerd, state string) { holdBurst(t, c, state, "runc", 6) })
}

func holdBurst(t *testing.T, c *testx.Containerd, state, runtime string, size int) {
	t.Helper()
	gate := newStartGate(t, c, runtime)
	var b *bed
	var releases sync.WaitGroup
	release := func(k Key, pid int) {
		gate.open(k.ID)
		err := wait.Poll(func() error {
			if !atExec(pid, first[0]) {
				return errors.New("not stopped in its exec")
			}
			return nil
		})
		if r := b.h.Release(k, pid); err != nil || !r.Held {
			t.Errorf("%s: %v; Release: %+v", k.ID, err, r)
		}
	}
	b = newBedOf(t, state, Config{Roots: []string{state}, Deadline: time.Hour}, func(cfg *Config) {
		cfg.OnHeld = func(k Key, pid int, _ time.Time) { releases.Go(func() { release(k, pid) }) }
	})
	burst(t, c, b, 1, size, gate.flags)
	b.stop()
	releases.Wait()
	if s := b.h.Status(); int(s.Holds) != size || int(s.Ends[Released]) != size || len(b.rec.ends) != size {
		t.Errorf("%d containers, %d reported ends: %+v", size, len(b.rec.ends), s)
	}
	for _, e := range b.rec.ends {
		if !e.InTime || e.Stopped <= 0 {
			t.Errorf("end: %+v", e)
		}
	}
}

// serial makes ids that are unique on the machine.
var serial atomic.Int64

// burst runs containers, size at a time, armed in b if that is not nil.
func burst(t testing.TB, c *testx.Containerd, b *bed, bursts, size int, flags []string) (took []time.Duration) {
	t.Helper()
	var mu sync.Mutex
	for range bursts {
		var wg sync.WaitGroup
		for range size {
			wg.Go(func() {
				id := fmt.Sprintf("%s-%d", filepath.Base(c.Dir), serial.Add(1))
				if b != nil {
					b.h.Arm(Key{Namespace: "default", ID: id}, 0)
					defer b.h.Disarm(Key{Namespace: "default", ID: id})
				}
				begin := time.Now()
				out, err := c.Output(testx.Run{ID: id, Flags: flags, Args: first})
				mu.Lock()
				defer mu.Unlock()
				took = append(took, time.Since(begin))
				// ctr loses the output of a program that has exited before ctr had the
				// pipe open, on a busy machine; that it ran shows by its exit status.
				if err != nil || out != "" && !strings.Contains(out, ".") {
					t.Errorf("run %s: %q, %v", id, out, err)
				}
			})
		}
		wg.Wait()
	}
	return took
}

// TestWhileHeld: a held task can be listed, paused, entered and killed as always.
func TestWhileHeld(t *testing.T) {
	onEach(t, func(t *testing.T, c *testx.Containerd, state string) {
		need.Programs(t, "ps")
		gate := newStartGate(t, c, "runc")
		b := newBedOf(t, state, Config{Roots: []string{state}, Deadline: time.Hour}, func(cfg *Config) {
			cfg.OnHeld = func(k Key, _ int, _ time.Time) { gate.open(k.ID) }
		})
		run := func(id string) int {
			t.Helper()
			b.h.Arm(Key{Namespace: "default", ID: id}, 0)
			must(t, c.Run(testx.Run{ID: id, Flags: gate.flags, Args: []string{"sh", "-c", "echo begun; exec sleep 1000"}}))
			pid, err := c.TaskPID("default", id)
			must(t, err)
			within(t, id+" stands in its exec", func() bool { return atExec(pid, "sh") })
			return pid
		}
		ctr := func(args ...string) string {
			t.Helper()
			out, err := c.Ctr(args...)
			must(t, err)
			return out
		}
		silent := func(id string) {
			t.Helper()
			if out, err := c.Logs("default", id); err != nil || out != "" {
				t.Errorf("%s printed %q, %v", id, out, err)
			}
		}
		pid := run("all")
		listed := func(want string) {
			t.Helper()
			if out := ctr("task", "ls"); !slices.ContainsFunc(strings.Split(out, "\n"), func(l string) bool {
				return slices.Equal(strings.Fields(l), []string{"all", fmt.Sprint(pid), want})
			}) {
				t.Errorf("task ls: want %d %s in\n%s", pid, want, out)
			}
		}
		listed("RUNNING")
		if out := ctr("task", "ps", "all"); !strings.Contains(out, fmt.Sprint(pid)) {
			t.Errorf("task ps: %s", out)
		}
		if out, err := exec.Command("ps", "-o", "pid=", "-p", fmt.Sprint(pid)).CombinedOutput(); err != nil {
			t.Errorf("ps: %v: %s", err, out)
		}
		ctr("task", "pause", "all")
		listed("PAUSED")
		ctr("task", "resume", "all")
		listed("RUNNING")
		if out, err := c.Exec("default", "all", "echo", "inside"); err != nil || out != "inside\n" {
			t.Errorf("exec: %q, %v", out, err)
		}
		silent("all")
		ctr("task", "pause", "all")
		if r := b.h.Release(Key{Namespace: "default", ID: "all"}, pid); !r.Held {
			t.Errorf("Release while paused: %+v", r)
		}
		settle()
		silent("all")
		ctr("task", "resume", "all")
		within(t, "the program runs", func() bool { out, _ := c.Logs("default", "all"); return out == "begun\n" })
		must(t, c.Remove("default", "all"))

		pid = run("killed")
		ctr("task", "kill", "-s", "KILL", "killed")
		within(t, "it is gone", func() bool { e, ok := b.rec.end(pid); return ok && e.How == Exited })
		silent("killed")
		ctr("task", "rm", "killed")
		ctr("containers", "rm", "killed")

		pid = run("deleted")
		ctr("task", "rm", "-f", "deleted")
		within(t, "it is gone", func() bool { e, ok := b.rec.end(pid); return ok && e.How == Exited })
		ctr("containers", "rm", "deleted")

		run("terminated")
		ctr("task", "kill", "-s", "TERM", "terminated") // process 1 of its namespace ignores it
		silent("terminated")
		must(t, c.Remove("default", "terminated"))
	})
}

// atExec reports whether pid is in a tracing stop with the program in place.
func atExec(pid int, name string) bool {
	args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return state(pid) == 't' && strings.HasPrefix(string(args), name+"\x00")
}

// TestRefusedByKernel: containers start as always beside a holder that may not trace.
func TestRefusedByKernel(t *testing.T) {
	onEach(t, func(t *testing.T, c *testx.Containerd, state string) {
		id := filepath.Base(c.Dir) + "-refused"
		gate := newStartGate(t, c, "runc")
		h := startHolder(t, holderConfig{Root: state, Keys: []Key{{Namespace: "default", ID: id}}, Seccomp: true})
		var run sync.WaitGroup
		defer run.Wait()
		run.Go(func() {
			if out, err := c.Output(testx.Run{ID: id, Flags: gate.flags, Args: first}); err != nil {
				t.Errorf("run: %q, %v", out, err)
			}
		})
		within(t, "the refusal is counted", func() bool { return h.status().Ends[Refused] == 1 })
		gate.open(id)
		run.Wait()
		if s := h.status(); s.Working || s.Ends[Refused] != 1 {
			t.Errorf("status: %+v", s)
		}
	})
}
