package integration

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// prepareEngine gives a node with Docker or nerdctl its private folders, and returns the options for its containerd and agent.
func (n *node) prepareEngine(o nodeOptions) nodeOptions {
	n.t.Helper()
	if o.docker == "" && !o.nerdctl {
		return o
	}
	need.Programs(n.t, "unshare", "nsenter")
	n.folders = n.t.TempDir()
	if o.prepareFolders != nil {
		o.prepareFolders(n.folders)
	}
	o.through = []string{"unshare", "-m", "sh", "-c", ownFolders, n.folders}
	if o.nerdctl {
		o.version = testx.VersionForNerdctl()
	}
	if o.docker != "" {
		n.daemon = newDockerdOf(n.t, o.docker)
		if o.prepareDocker != nil {
			o.prepareDocker(n.daemon)
		}
		o.config += "\n" + n.daemon.agentConfig()
	}
	return o
}

// startEngine makes the engine of prepareEngine ready for use. Docker gets busybox and the images of the options.
func (n *node) startEngine(o nodeOptions) {
	n.t.Helper()
	if o.nerdctl {
		n.useNerdctl()
	}
	if o.docker != "" {
		n.useDocker(n.daemon)
		n.daemon.start(n)
		n.daemon.load(append(slices.Clone(o.images), testx.MustBusybox(n.t))...)
	}
}

// useNerdctl lets the node's user run nerdctl, and removes its containers when the test ends.
func (n *node) useNerdctl() {
	n.t.Helper()
	n.nerdctl = testx.Nerdctl(n.t)
	n.env = n.userEnv(n.nerdctl)
	n.removeAtEnd()
}

// useDocker lets the node's user run the client of d.
func (n *node) useDocker(d *dockerd) {
	n.daemon, n.env = d, append(n.userEnv(d.client()), d.env()...)
}

// userEnv returns the environment in which a user finds the agent, containerd and the given client.
func (n *node) userEnv(client string) []string {
	// The agent reads ports from the data root, and does not share containerd's private folders.
	config := writeConfig(n.t, fmt.Sprintf("address = %q\ndata_root = %q\ncgroup_manager = \"cgroupfs\"", n.containerd.Address, n.t.TempDir()))
	return append(os.Environ(), raceOptions, "NERDCTL_TOML="+config, "STELLAR_ADDRESS=unix://"+filepath.Join(n.dir, "run", "stellar.sock"),
		"PATH="+filepath.Dir(client)+":"+os.Getenv("PATH")+":/usr/sbin:/sbin",
		"DOCKER_HOST=unix:///run/docker.sock", "DOCKER_CONTEXT=", "STELLAR_ENGINE=") // /run is private
}

// engineClient returns the path of Docker's client, or of nerdctl on a node without Docker.
func (n *node) engineClient() string {
	if n.daemon != nil {
		return n.daemon.client()
	}
	return n.nerdctl
}

// removeAtEnd removes the containers of nerdctl when the test ends.
func (n *node) removeAtEnd() {
	n.t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(n.containerd.Dir, "containerd.log")); n.t.Failed() && err == nil {
			n.t.Logf("%s's containers:\n%v\ncontainerd's log:\n%s", n.name, n.output(n.command("/", n.nerdctl, "ps", "-a")), log[max(0, len(log)-3000):])
		}
		if ids := strings.Fields(n.output(n.command("/", n.nerdctl, "ps", "-aq")).stdout); len(ids) > 0 {
			if r := n.output(n.command("/", n.nerdctl, append([]string{"rm", "-f"}, ids...)...)); r.code != 0 {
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
func (b *node) command(dir, program string, args ...string) *exec.Cmd {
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

func (b *node) output(cmd *exec.Cmd) composeResult {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return composeResult{code: -1, stderr: err.Error()}
	}
	return composeResult{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// nerd runs the node's engineClient, which must succeed.
func (b *node) nerd(args ...string) string {
	b.t.Helper()
	r := b.output(b.command("/", b.engineClient(), args...))
	if r.code != 0 {
		b.t.Fatalf("%s %s: %v", filepath.Base(b.engineClient()), strings.Join(args, " "), r)
	}
	return r.stdout
}

// endpointsOf returns the endpoints of the container that nerdctl calls name.
func (b *node) endpointsOf(name string) (found []api.Endpoint) {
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
func (b *node) shell(name, script string) (string, error) {
	endpoints := b.endpointsOf(name)
	if len(endpoints) == 0 {
		return "", fmt.Errorf("%s has no endpoint", name)
	}
	return b.containerd.Exec(endpoints[0].Namespace, endpoints[0].Container, "sh", "-c", script)
}

// gets waits until the container gets the expected answer from each host's port 80.
func (b *node) gets(name string, answers map[string]string) {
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

// powerOffEngine is cutPower for containers that containerd restarts by their policy. It also
// kills containerd, its shims and loggers, which all are in its private mount namespace.
func (b *node) powerOffEngine() {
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
	b.cutPower()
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

func sameNames(got []string, want ...string) error {
	if !slices.Equal(got, want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}
