package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// envDockerFlags adds flags to each dockerd, such as "--feature containerd-snapshotter".
const envDockerFlags = "STELLAR_DOCKERD_FLAGS"

// dockerd is Debian's Docker on a node's containerd. It runs only in the node's network namespace and
// private system folders.
type dockerd struct {
	t           testing.TB
	dir         string // has its data-root, socket, pid file, log and daemon.json
	packages    string
	agentSocket string    // where the agent reaches it
	cmd         *exec.Cmd // nil while it is stopped
}

// The versions of Docker that packaging/deps.sh unpacks.
const (
	debianDocker = "docker"    // Docker 26 with compose 2.26
	newDocker    = "newdocker" // Docker 28 or later with compose 5
)

func newDockerd(t testing.TB) *dockerd {
	t.Helper()
	return newDockerdOf(t, debianDocker)
}

func newDockerdOf(t testing.TB, packages string) *dockerd {
	t.Helper()
	need.Programs(t, "unshare", "nsenter", "iptables")
	dir, err := os.MkdirTemp("", "dkr") // short: it holds a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // a leftover does no harm
	d := &dockerd{t: t, dir: dir, packages: testx.Unpacked(t, packages)}
	d.agentSocket = d.socket()
	d.configure("{}")
	if err := os.Symlink(d.packages+"/usr/libexec/docker/cli-plugins", filepath.Join(dir, "cli-plugins")); err != nil {
		t.Fatal(err)
	}
	return d
}

// configure writes daemon.json for the next start.
func (d *dockerd) configure(settings string) {
	d.t.Helper()
	if err := os.WriteFile(filepath.Join(d.dir, "daemon.json"), []byte(settings), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

func (d *dockerd) socket() string { return filepath.Join(d.dir, "docker.sock") }
func (d *dockerd) client() string { return d.packages + "/usr/bin/docker" }

// agentConfig is the configuration of an agent that attaches this Docker's containers.
func (d *dockerd) agentConfig() string {
	return fmt.Sprintf("[containerd]\nignore-namespaces = []\n[docker]\naddress = %q", d.agentSocket)
}

// env leads Docker's programs to each other, and away from any Docker of this machine.
func (d *dockerd) env() []string {
	return []string{
		"PATH=" + d.packages + "/usr/bin:" + d.packages + "/usr/sbin:/usr/bin:/bin:/usr/sbin:/sbin",
		"DOCKER_HOST=unix://" + d.socket(), "DOCKER_CONFIG=" + d.dir, "DOCKER_CONTEXT=", "HOME=" + d.dir,
	}
}

// start starts dockerd as Debian's unit does, and stops it when the test ends.
func (d *dockerd) start(n *node, flags ...string) {
	d.t.Helper()
	log, err := os.OpenFile(filepath.Join(d.dir, "dockerd.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // dockerd has its own descriptor
	d.cmd = exec.Command("nsenter", slices.Concat(n.enterContainerd(), []string{
		"dockerd", "--config-file", filepath.Join(d.dir, "daemon.json"), "--containerd", n.containerd.Address, "--shutdown-timeout", "1",
		"--host", "unix://" + d.socket(), "--host", "unix:///run/docker.sock", "--pidfile", filepath.Join(d.dir, "docker.pid"),
		"--data-root", filepath.Join(d.dir, "data"), "--cgroup-parent", n.containerd.Cgroup(), "--exec-opt", "native.cgroupdriver=cgroupfs",
	}, flags, strings.Fields(os.Getenv(envDockerFlags)))...)
	d.cmd.Env, d.cmd.Stdout, d.cmd.Stderr, d.cmd.SysProcAttr = d.env(), log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := startOnLastingThread(d.t, d.cmd); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() {
		if d.cmd == nil {
			return
		}
		if ids, err := d.do("ps", "-aq"); err == nil && ids != "" {
			_, _ = d.do(append([]string{"rm", "-f"}, strings.Fields(ids)...)...) // containerd's cleanup kills the rest
		}
		d.stop(syscall.SIGTERM)
		if text, err := os.ReadFile(log.Name()); err == nil && d.t.Failed() {
			d.t.Logf("dockerd's log:\n%s", text[max(0, len(text)-3000):])
		}
	})
	n.eventually("dockerd answers", func() error { _, err := d.do("ps"); return err })
}

// startOnLastingThread starts a command from a thread that lives until the test ends. The kernel sends Pdeathsig
// when that thread exits, and nsx.OwnThread could otherwise take the thread and end it.
func startOnLastingThread(t testing.TB, cmd *exec.Cmd) error {
	started, ended := make(chan error), make(chan struct{})
	t.Cleanup(func() { close(ended) })
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		<-ended
	}()
	return <-started
}

func (d *dockerd) stop(sig syscall.Signal) {
	_ = d.cmd.Process.Signal(sig) // it may have ended
	kill := time.AfterFunc(wait.Timeout, func() { _ = d.cmd.Process.Kill() })
	_ = d.cmd.Wait() // the log says how
	kill.Stop()
	_ = os.Remove(filepath.Join(d.dir, "docker.pid")) // as /run loses it at a reboot
	d.cmd = nil
}

// do runs the client, and returns its trimmed output.
func (d *dockerd) do(args ...string) (string, error) { return d.feed(nil, args...) }

func (d *dockerd) feed(stdin []byte, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait.Timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, d.client(), args...)
	cmd.Env, cmd.Stdin, cmd.Stderr = d.env(), bytes.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("docker %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// docker is do for what must succeed.
func (d *dockerd) docker(args ...string) string {
	d.t.Helper()
	out, err := d.do(args...)
	if err != nil {
		d.t.Fatal(err)
	}
	return out
}

// load gives Docker the images.
func (d *dockerd) load(images ...testx.Image) {
	d.t.Helper()
	for _, img := range images {
		layer, layerErr := img.Layer()
		command, err := json.Marshal(img.Args)
		args := []string{"import", "--change", "ENV PATH=/bin", "--change", "CMD " + string(command)}
		for key, value := range img.Labels {
			args = append(args, "--change", fmt.Sprintf("LABEL %s=%s", key, value))
		}
		for path := range img.Volumes {
			args = append(args, "--change", "VOLUME "+path)
		}
		_, importErr := d.feed(layer, append(args, "-", img.Name)...)
		if err := errors.Join(layerErr, err, importErr); err != nil {
			d.t.Fatal(err)
		}
	}
}

func (b *node) docker(args ...string) string {
	b.t.Helper()
	return b.daemon.docker(args...)
}

// powerOnWithDocker is powerOn with dockerd before the agent or after it.
func (b *node) powerOnWithDocker(dockerFirst bool) {
	b.t.Helper()
	if !dockerFirst {
		b.powerOn()
		return
	}
	if err := b.containerd.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.daemon.start(b)
	b.restorePower()
}

// plain runs `docker compose` without Stellar in the directory.
func (d *composeDir) plain(args ...string) composeResult {
	d.t.Helper()
	r := d.output(d.command(d.path, "docker", append([]string{"compose"}, args...)...))
	if r.code != 0 {
		d.t.Fatalf("docker compose %s: %v", strings.Join(args, " "), r)
	}
	return r
}

// checkOutput returns what `stellar check` prints as JSON.
func (n *node) checkOutput() string {
	out, _ := n.run("check", "-o", "json") // it fails if it has findings
	return out
}

// prints waits until a script in a container prints a text that begins with want.
func (b *node) prints(container, script, want string) {
	b.t.Helper()
	b.eventually(container+": "+script, func() error {
		out, err := b.daemon.do("exec", container, "timeout", "5", "sh", "-c", script)
		if !strings.HasPrefix(out, want) {
			return fmt.Errorf("got %q, want %q: %w", out, want, err)
		}
		return nil
	})
}

// inNamespaceOf runs a script with this machine's programs in a container's network namespace.
func (b *node) inNamespaceOf(container, script string) string {
	b.t.Helper()
	return b.host.Run(b.t, "nsenter", "--net", "--target", b.docker("inspect", "-f", "{{.State.Pid}}", container), "sh", "-ec", script)
}

func (b *node) awaitDockerNetwork(name string) {
	b.t.Helper()
	b.eventually("Docker has the network "+name, func() error { _, err := b.daemon.do("network", "inspect", name); return err })
}

func (b *node) isManaged(network string) bool {
	b.t.Helper()
	return b.docker("network", "inspect", "--format", `{{index .Labels "stellar.io/network"}}`, network) != ""
}

// startTimes returns the name and start time of each running container. Tests compare two results to detect restarts.
func (b *node) startTimes() string {
	b.t.Helper()
	return b.docker(append([]string{"inspect", "--format", "{{.Name}} {{.State.StartedAt}}"}, strings.Fields(b.docker("ps", "--quiet"))...)...)
}

// stellarDocker runs a subcommand of `stellar docker`, which must succeed. It agrees to each question.
func (b *node) stellarDocker(args ...string) composeResult {
	b.t.Helper()
	r := b.outputAgreeing(b.command("/", binary, append([]string{"docker"}, args...)...))
	if r.code != 0 {
		b.t.Fatalf("stellar docker %s: %v\n%s", strings.Join(args, " "), r, b.tail())
	}
	return r
}

// dockerOfSeed returns Debian's Docker for odd seeds, and the newer Docker for even seeds.
func dockerOfSeed(seed uint64) string {
	if seed%2 == 1 {
		return debianDocker
	}
	return newDocker
}
