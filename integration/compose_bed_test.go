package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// composeServer is the start of a compose file. A service with `<<: *server` answers at port 80
// with its variable WHO, or else with its host name.
const composeServer = `x-server: &server
  image: ` + testx.BusyboxName + `
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, 'echo $${WHO:-$$(hostname)} >/tmp/index.html; exec httpd -f -h /tmp']
`

// withCompose returns options for a node that newComposeBed can use.
func withCompose(t testing.TB, o nodeOptions) nodeOptions {
	t.Helper()
	need.Programs(t, "unshare", "nsenter")
	o.version, o.through = testx.VersionForNerdctl(), []string{"unshare", "-m", "sh", "-c", ownFolders, t.TempDir()}
	return o
}

// composeBed runs `stellar compose` and nerdctl on a node, as its user would.
type composeBed struct {
	*node
	nerdctl string
	env     []string
}

// newComposeBed takes a node that was made with withCompose. It removes the node's nerdctl
// containers when the test ends.
func newComposeBed(n *node) *composeBed {
	n.t.Helper()
	b := newComposeBedFor(n, testx.Nerdctl(n.t))
	b.removeAtEnd()
	return b
}

// newComposeBedFor returns a bed whose method nerd runs the given client.
func newComposeBedFor(n *node, program string) *composeBed {
	b := &composeBed{node: n, nerdctl: program}
	// The agent reads ports from the data root, and does not share containerd's private folders.
	config := writeConfig(n.t, fmt.Sprintf("address = %q\ndata_root = %q\ncgroup_manager = \"cgroupfs\"", n.containerd.Address, n.t.TempDir()))
	b.env = append(os.Environ(), raceOptions, "NERDCTL_TOML="+config, "STELLAR_ADDRESS=unix://"+filepath.Join(n.dir, "run", "stellar.sock"),
		"PATH="+filepath.Dir(b.nerdctl)+":"+os.Getenv("PATH")+":/usr/sbin:/sbin",
		"DOCKER_HOST=unix:///run/docker.sock", "DOCKER_CONTEXT=", "STELLAR_ENGINE=") // /run is private
	return b
}

func (b *composeBed) removeAtEnd() {
	n := b.node
	n.t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(n.containerd.Dir, "containerd.log")); n.t.Failed() && err == nil {
			n.t.Logf("%s's containers:\n%v\ncontainerd's log:\n%s", n.name, b.output(b.command("/", b.nerdctl, "ps", "-a")), log[max(0, len(log)-3000):])
		}
		if ids := strings.Fields(b.output(b.command("/", b.nerdctl, "ps", "-aq")).stdout); len(ids) > 0 {
			if r := b.output(b.command("/", b.nerdctl, append([]string{"rm", "-f"}, ids...)...)); r.code != 0 {
				n.t.Logf("clean up: %v", r)
			}
		}
	})
}

// enterContainerd returns the arguments with which nsenter runs a program in the namespaces of the node's containerd.
func (n *node) enterContainerd() []string {
	args := []string{"--target", strconv.Itoa(n.containerd.PID()), "--mount", "--net", "--root", "--wd"}
	if n.host.UserNS != "" {
		// LXC sets this variable too. Without it dockerd would try to load an AppArmor profile, which it may not.
		args = append(args, "--user", "env", "container=lxc")
	}
	return append(args, "sh", "-c", inOwnFolders, "sh")
}

// command prepares a program that runs in dir, in containerd's namespaces. Its process is the program's.
func (b *composeBed) command(dir, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), 5*wait.Timeout)
	b.t.Cleanup(cancel)
	argv := append(b.enterContainerd(), "env", "-C", dir, program)
	cmd := exec.CommandContext(ctx, "nsenter", append(argv, args...)...)
	cmd.Env, cmd.WaitDelay = slices.Clone(b.env), time.Second
	return cmd
}

// composeResult is how a program ended.
type composeResult struct {
	code           int // -1: by a signal
	stdout, stderr string
}

func (r composeResult) String() string {
	return fmt.Sprintf("exit code %d\n%s%s", r.code, r.stdout, r.stderr)
}

func (b *composeBed) output(cmd *exec.Cmd) composeResult {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return composeResult{code: -1, stderr: err.Error()}
	}
	return composeResult{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// nerd runs nerdctl, which must succeed.
func (b *composeBed) nerd(args ...string) string {
	b.t.Helper()
	r := b.output(b.command("/", b.nerdctl, args...))
	if r.code != 0 {
		b.t.Fatalf("nerdctl %s: %v", strings.Join(args, " "), r)
	}
	return r.stdout
}

// composeDir is the directory of a compose project on one node.
type composeDir struct {
	*composeBed
	path string
}

// project writes compose.yaml into a new directory with the project's name.
func (b *composeBed) project(name, file string) *composeDir {
	b.t.Helper()
	d := &composeDir{b, filepath.Join(b.t.TempDir(), name)}
	d.write("compose.yaml", file)
	return d
}

func (d *composeDir) write(name, text string) {
	d.t.Helper()
	path := filepath.Join(d.path, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		d.t.Fatal(err)
	}
}

// composeCommand prepares `stellar compose --yes`, as a script runs it.
func (d *composeDir) composeCommand(args ...string) *exec.Cmd {
	return d.command(d.path, binary, append([]string{"compose", "--yes"}, args...)...)
}

// try runs `stellar compose` in the directory.
func (d *composeDir) try(args ...string) composeResult { return d.output(d.composeCommand(args...)) }

// compose is try for what must succeed.
func (d *composeDir) compose(args ...string) composeResult {
	d.t.Helper()
	r := d.try(args...)
	if r.code != 0 {
		d.t.Fatalf("stellar compose %s: %v\n%s", strings.Join(args, " "), r, d.tail())
	}
	return r
}

// endpointsOf returns the endpoints of the container that nerdctl calls name.
func (b *composeBed) endpointsOf(name string) (found []api.Endpoint) {
	b.t.Helper()
	err := b.ask(func(ctx context.Context, c *client.Client) error {
		all, err := c.Endpoints(ctx, "")
		found = slices.DeleteFunc(all, func(e api.Endpoint) bool { return e.Name != name })
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return found
}

// shell runs a script in the container that nerdctl calls name.
func (b *composeBed) shell(name, script string) (string, error) {
	endpoints := b.endpointsOf(name)
	if len(endpoints) == 0 {
		return "", fmt.Errorf("%s has no endpoint", name)
	}
	return b.containerd.Exec(endpoints[0].Namespace, endpoints[0].Container, "sh", "-c", script)
}

// gets waits until the container gets the expected answer from each host's port 80.
func (b *composeBed) gets(name string, answers map[string]string) {
	b.t.Helper()
	var script, want string
	for host, answer := range answers {
		script += fmt.Sprintf("echo %s $(timeout 5 wget -qO- http://%[1]s/);", host)
		want += host + " " + answer + "\n"
	}
	b.eventually(name+" reaches its peers", func() error {
		if got, err := b.shell(name, script); err != nil || strings.TrimSpace(got) != strings.TrimSpace(want) {
			return fmt.Errorf("got\n%s\nwant\n%s%w", got, want, err)
		}
		return nil
	})
}

// projectNetworks returns the names of the networks that belong to a project, sorted.
func (b *composeBed) projectNetworks(project string) (names []string) {
	b.t.Helper()
	err := b.ask(func(ctx context.Context, c *client.Client) error {
		networks, _, err := c.Networks(ctx)
		for _, n := range networks {
			if n.Project == project {
				names = append(names, n.Name)
			}
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	slices.Sort(names)
	return names
}

// powerOff is machine.powerOff for containers that containerd restarts by their policy. It also
// kills containerd, its shims and loggers, which all are in its private mount namespace.
func (b *composeBed) powerOff(m *machine) {
	b.t.Helper()
	var pids []string
	if running := strings.Fields(b.nerd("ps", "-q")); len(running) > 0 {
		pids = strings.Fields(b.nerd(append([]string{"inspect", "-f", "{{.State.Pid}}"}, running...)...))
	}
	private, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", b.containerd.PID()))
	if own, _ := os.Readlink("/proc/self/ns/mnt"); err != nil || private == own { // own is empty after an error
		b.t.Fatalf("containerd has no private mount namespace: %v", err)
	}
	if err := b.containerd.Kill9(); err != nil {
		b.t.Fatal(err)
	}
	m.powerOff()
	links, _ := filepath.Glob("/proc/[0-9]*/ns/mnt") // the pattern is valid
	for _, link := range links {
		if ns, err := os.Readlink(link); err == nil && ns == private {
			pids = append(pids, strings.Split(link, "/")[2])
		}
	}
	for _, text := range pids {
		if pid, err := strconv.Atoi(text); err == nil && pid > 1 {
			_ = syscall.Kill(pid, syscall.SIGKILL) // fails if it has ended
		}
	}
}

// powerOn starts containerd before the agent, so the containers may start without a network.
func (b *composeBed) powerOn(m *machine) {
	b.t.Helper()
	if err := b.containerd.Start(); err != nil {
		b.t.Fatal(err)
	}
	m.powerOn()
}

func sameNames(got []string, want ...string) error {
	if !slices.Equal(got, want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}
