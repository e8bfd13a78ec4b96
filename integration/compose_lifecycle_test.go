//go:build release

package integration

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// slowReplicas is a project with two replicas that log their starts in the project's folder. One replica stops at once. The
// other takes three seconds, which gives containerd the time to restart the first.
const slowReplicas = composeServer + `
services:
  db:
    <<: *server
    restart: always
    stop_signal: SIGTERM
    deploy: {replicas: "${REPLICAS:-2}"}
    volumes: [".:/project"]
    user: ${DB_USER:-root}
    command:
      - sh
      - -c
      - |
        mkdir /project/slow-$VERSION && delay=3
        trap 'sleep $${delay:-0}; exit' TERM
        echo $VERSION >>/project/starts
        sleep infinity & wait
`

// TestComposeRemovesWithoutRestart: a container with `restart: always` does not start again between its stop and its removal.
// A container that outlives a failed command keeps its policy.
func TestComposeRemovesWithoutRestart(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", slowReplicas)
	starts := func() string {
		log, _ := os.ReadFile(filepath.Join(d.path, "starts")) // The file is missing until the first start.
		return strings.Join(strings.Fields(string(log)), " ")
	}
	up := func(version string) {
		t.Helper()
		d.write(".env", "VERSION="+version+"\n")
		d.compose("up", "-d")
		b.eventually("both replicas have started", func() error {
			if !strings.HasSuffix(starts(), version+" "+version) {
				return errors.New("starts: " + starts())
			}
			return nil
		})
	}
	up("1")
	up("2")
	if got := starts(); got != "1 1 2 2" {
		t.Fatalf("after an update, the versions have started as %q, want each twice", got)
	}
	d.compose("down", "--timeout", "10")
	if got, left := starts(), b.nerd("ps", "-aq"); got != "1 1 2 2" || left != "" {
		t.Fatalf("after down, the versions have started as %q, and these containers are left: %s", got, left)
	}

	up("3")
	d.write(".env", "VERSION=4\nDB_USER=missing\nREPLICAS=1\n") // The second replica would be removed last.
	if r := d.try("up", "-d"); r.code == 0 {
		t.Fatalf("up accepts a user that the image lacks: %v", r)
	}
	b.wantPolicyAlways()
}

// TestComposeInterruptedKeepsPolicy: Ctrl-C in the middle of an update leaves every container with `restart: always`. After
// SIGKILL, the next `up`, `start` or start of the agent restores the policy.
func TestComposeInterruptedKeepsPolicy(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", slowReplicas)
	d.write(".env", "VERSION=1\n")
	d.compose("up", "-d")

	d.write(".env", "VERSION=2\n")
	_ = d.signalWhileStopping(syscall.SIGINT, "up", "-d") // The update may complete or fail.
	b.wantPolicyAlways()

	d.write(".env", "VERSION=3\n")
	d.compose("up", "-d")
	killDown := func() {
		t.Helper()
		if err := d.signalWhileStopping(syscall.SIGKILL, "down", "--timeout", "10"); err == nil {
			t.Fatal("down has completed before it was killed")
		}
		if b.checkPolicyAlways() == nil {
			t.Fatal("down was killed before it suspended the policy")
		}
	}
	for _, command := range [][]string{{"up", "-d"}, {"start"}} {
		killDown()
		d.compose(command...)
		b.wantPolicyAlways()
	}
	killDown()
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.startAgent()
	b.eventually("the agent restores the policy", b.checkPolicyAlways)
}

// TestComposeFailedUpdateKeepsVolume: an update ends between the removal of a container and the creation of its successor,
// as it does when it is killed there. The next `up` still passes the anonymous volume on, but not after a `down`.
func TestComposeFailedUpdateKeepsVolume(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", composeServer+`services: {db: {<<: *server, volumes: [/data], user: "${DB_USER:-root}"}}`)
	failUpdate := func() {
		t.Helper()
		d.write(".env", "DB_USER=missing\n")
		if r := d.try("up", "-d"); r.code == 0 || b.nerd("ps", "-aq") != "" {
			t.Fatalf("want a failure that leaves no container: %v", r)
		}
		d.write(".env", "")
	}
	d.compose("up", "-d")
	b.nerd("exec", "shop-db-1", "touch", "/data/row")
	failUpdate()
	d.compose("up", "-d")
	b.nerd("exec", "shop-db-1", "test", "-e", "/data/row")
	if labels := b.nerd("namespace", "inspect", "default"); strings.Contains(labels, "io.stellar.volumes") {
		t.Errorf("the completed handover is still recorded: %s", labels)
	}
	failUpdate()
	d.compose("down")
	d.compose("up", "-d")
	b.nerd("exec", "shop-db-1", "test", "!", "-e", "/data/row")
}

// TestComposeSurvivesHangup: `up -d` and `down` complete although the SSH connection drops while they stop a container.
func TestComposeSurvivesHangup(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", slowReplicas)
	d.write(".env", "VERSION=1\n")
	d.compose("up", "-d")
	former := strings.Fields(b.nerd("ps", "-q"))

	d.write(".env", "VERSION=2\n")
	if err := d.signalWhileStopping(syscall.SIGHUP, "up", "-d"); err != nil {
		t.Fatalf("up fails after a hangup: %v", err)
	}
	running := strings.Fields(b.nerd("ps", "-q"))
	if len(running) != 2 || slices.Contains(former, running[0]) || slices.Contains(former, running[1]) {
		t.Fatalf("after the update, the containers %v run, want two that replace %v", running, former)
	}
	b.wantPolicyAlways()

	if err := d.signalWhileStopping(syscall.SIGHUP, "down", "--timeout", "10"); err != nil {
		t.Fatalf("down fails after a hangup: %v", err)
	}
	if left := b.nerd("ps", "-aq"); left != "" {
		t.Fatalf("down has left these containers: %s", left)
	}
}

// signalWhileStopping runs `stellar compose` until it reports that it stops a container. It then signals the whole process
// group, as a terminal does, and closes the command's output. It returns the command's result.
func (d *composeDir) signalWhileStopping(signal syscall.Signal, args ...string) error {
	d.t.Helper()
	cmd := d.composeCommand(args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := cmd.StderrPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		d.t.Fatal(err)
	}
	isStopping := false
	for lines := bufio.NewScanner(output); !isStopping && lines.Scan(); {
		isStopping = strings.Contains(lines.Text(), "Stopping container")
	}
	if !isStopping {
		d.t.Fatalf("%v has ended before it stopped a container: %v", args, cmd.Wait())
	}
	if err := errors.Join(syscall.Kill(-cmd.Process.Pid, signal), output.Close()); err != nil {
		d.t.Fatal(err)
	}
	return cmd.Wait()
}

func (b *node) wantPolicyAlways() {
	b.t.Helper()
	if err := b.checkPolicyAlways(); err != nil {
		b.t.Error(err)
	}
}

// checkPolicyAlways returns an error unless the node has containers, and each has the restart policy "always".
func (b *node) checkPolicyAlways() error {
	b.t.Helper()
	ids := strings.Fields(b.nerd("ps", "-aq"))
	if len(ids) == 0 {
		return errors.New("no container is left")
	}
	for _, id := range ids {
		if policy := b.nerd("inspect", "--format", `{{index .Config.Labels "containerd.io/restart.policy"}}`, id); policy != "always\n" {
			return fmt.Errorf("container %s has the restart policy %q", id, policy)
		}
	}
	return nil
}

// TestComposeForeground: Ctrl-C stops a project that runs, and removes nothing.
func TestComposeForeground(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("front", composeServer+"services: {web: {<<: *server, command: [sh, -c, 'while sleep 0.2; do echo hello; done']}}\n")
	cmd := d.composeCommand("up")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for seen := 0; seen < 3 && lines.Scan(); {
		seen += strings.Count(lines.Text(), "hello")
	}
	// A rejection after the start is not this command's: up must neither end nor remove anything.
	other := b.project("front", composeServer+"services: {extra: {<<: *server, labels: {stellar.io/ip: 10.9.9.9}, container_name: front-web-2}}\n")
	other.refuses(5, "10.9.9.9", "up", "-d")
	if err := errors.Join(syscall.Kill(-cmd.Process.Pid, syscall.SIGINT), cmd.Wait()); err != nil {
		t.Errorf("up in the foreground: %v", err)
	}
	if got := b.nerd("ps", "-a", "--format", "{{.Names}} {{.Status}}"); !strings.HasPrefix(got, "front-web-1 Exited") {
		t.Errorf("after Ctrl-C: %s", got)
	}

	bad := b.project("bad", composeServer+"services: {web: {<<: *server, restart: always, depends_on: [db], labels: {stellar.io/ip: 10.9.9.9}}, db: {<<: *server}}\n")
	bad.refuses(5, "10.9.9.9", "up")
	if ids, networks := bad.compose("ps", "-aq").stdout, b.projectNetworks("bad"); ids != "" || len(networks) > 0 {
		t.Errorf("a rejected up leaves %s %v", ids, networks)
	}
}

// TestComposeTakesOver: a project that runs on nerdctl's bridge moves over with its ports.
func TestComposeTakesOver(t *testing.T) {
	t.Parallel()
	need.Programs(t, debianPlugins+"/bridge")
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("old", composeServer+`services: {web: {<<: *server, ports: ["8080:80"]}}`)
	b.nerd("compose", "--project-directory", d.path, "up", "-d")
	b.serves(b.outside, "192.0.2.1:8080", "web")
	d.compose("up", "-d")
	b.gets("old-web-1", map[string]string{"web": "web"})
	b.serves(b.outside, "192.0.2.1:8080", "web")
}
