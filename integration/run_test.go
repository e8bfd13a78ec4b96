package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// runBed is a node on which a user types `stellar run`.
type runBed struct{ *node }

// runServer is a container's image and command. It answers at port 7000.
var runServer = []string{testx.ProbeName, "/bin/probe", "serve", "0.0.0.0:7000"}

func newRunBed(t *testing.T) runBed {
	t.Helper()
	b := runBed{startNerdctlNode(t, upstreamPlugins)}
	if err := os.Mkdir(b.tmp(), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if ids := b.lines("ps", "-aq"); len(ids) > 0 {
			b.lines(append([]string{"rm", "-f"}, ids...)...)
		}
	})
	return b
}

func (b runBed) tmp() string { return filepath.Join(b.folders, "tmp") }

// dataRoot is where the agent, which does not have containerd's folders, sees nerdctl's state.
func (b runBed) dataRoot() string { return "--data-root=" + filepath.Join(b.folders, "data") }

// lines runs nerdctl and returns its output without its warnings.
func (b runBed) lines(args ...string) []string {
	b.t.Helper()
	lines := strings.Split(b.must(append([]string{b.dataRoot()}, args...)...), "\n")
	return slices.DeleteFunc(lines, func(l string) bool { return l == "" || strings.Contains(l, "level=warning") })
}

// line returns the command line of `stellar run` with the given arguments.
func (b runBed) line(args ...string) []string {
	return append([]string{
		"env", "STELLAR_ADDRESS=unix://" + filepath.Join(b.node.dir, "run", "stellar.sock"), "TMPDIR=" + b.tmp(),
		"PATH=" + filepath.Dir(b.nerdctl) + ":/usr/sbin:/usr/bin:/sbin:/bin",
		binary, "run", "--address", b.containerd.Address, "--cgroup-manager", "cgroupfs", b.dataRoot(), "--pull=never",
	}, args...)
}

// stellarRun returns the output and the exit code of `stellar run`.
func (b runBed) stellarRun(args ...string) (out string, code int) {
	b.t.Helper()
	out, err := b.within(b.line(args...)...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return out, exit.ExitCode()
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return out, 0
}

// serve starts runServer in the background.
func (b runBed) serve(name string, flags ...string) {
	b.t.Helper()
	if out, code := b.stellarRun(slices.Concat([]string{"-d", "--name", name}, flags, runServer)...); code != 0 || strings.Contains(out, "stellar:") {
		b.t.Fatalf("%s: exit code %d\n%s", name, code, out)
	}
}

// wantOnly waits until exactly these containers exist, and `stellar run` has no temporary file.
func (b runBed) wantOnly(names ...string) {
	b.t.Helper()
	b.eventually(fmt.Sprint("the containers are ", names), func() error {
		if left, err := os.ReadDir(b.tmp()); err != nil || len(left) > 0 {
			return errors.Join(fmt.Errorf("temporary files: %v", left), err)
		}
		if got := slices.Sorted(slices.Values(b.lines("ps", "-a", "--format", "{{.Names}}"))); !slices.Equal(got, names) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

func TestRunRejected(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	b.cli("network", "create", "back")
	b.serve("first", "-n", "default", "-p", "8080:7000")
	const taken = "cannot get its network: host port 8080/tcp is taken: container default/first publishes it"
	sleep := []string{testx.BusyboxName, "sleep", "infinity"}
	for _, tt := range []struct {
		flags, reason string
	}{
		{"-d --restart=always --name second -p 8080:80", "container second " + taken},
		{"--name third -p 8080:80", "container third " + taken},
		{"--rm --name fourth --net default,back -l stellar.io/ip.back=192.0.2.77", "container fourth cannot get its network: network back: address 192.0.2.77 is not in this node's subnet"},
	} {
		out, code := b.stellarRun(append(strings.Fields(tt.flags), sleep...)...)
		if code == 0 || strings.HasPrefix(tt.flags, "-d") && code != 5 || strings.Count(out, tt.reason) != 1 || strings.Contains(out, "stellar: warning") {
			t.Errorf("%s: exit code %d, want %q once in:\n%s", tt.flags, code, tt.reason, out)
		}
		b.wantOnly("first")
	}
	// The reader of the output is gone when the watcher writes the reason.
	closedPipe := []string{"sh", "-c", `"$@" 2>&1 | true`, "sh"}
	if _, err := b.within(append(closedPipe, b.line(append([]string{"-p", "8080:80"}, sleep...)...)...)...); err != nil {
		t.Fatal(err)
	}
	b.wantOnly("first")
	b.lines("restart", "-t", "0", "first")
	b.answers(b.outside, "192.0.2.1:8080")
}

func TestRunNetworks(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	b.cli("network", "create", "front", "--subnet", "10.98.0.0/16", "--subnet-prefix", "24")
	b.cli("network", "create", "back", "--subnet", "10.99.0.0/16", "--subnet-prefix", "24")
	out, code := b.stellarRun("--rm", "--selinux-enabled=false", "--network", "front", "--network", "back", "--ip", "10.98.0.77", "--mac-address", "02:00:00:00:00:42",
		testx.BusyboxName, "sh", "-c", "until ip addr show eth1 | grep -q 10.99; do sleep 0.1; done; ip addr show eth0; exit 42")
	if code != 42 || !strings.Contains(out, "inet 10.98.0.77/") || !strings.Contains(out, "ether 02:00:00:00:00:42") || strings.Contains(out, "stellar:") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	b.wantOnly()
}
