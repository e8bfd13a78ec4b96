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

// runCommand prepares `stellar run`. Its temporary files go to runTempDir.
func (n *node) runCommand(args ...string) *exec.Cmd {
	n.t.Helper()
	if err := os.MkdirAll(n.runTempDir(), 0o700); err != nil {
		n.t.Fatal(err)
	}
	cmd := n.command("/", binary, append([]string{"run", "--pull=never"}, args...)...)
	cmd.Env = append(cmd.Env, "TMPDIR="+n.runTempDir())
	return cmd
}

func (n *node) runTempDir() string { return filepath.Join(n.folders, "tmp") }

// awaitOnlyContainers waits until exactly these containers exist, and `stellar run` has no temporary file.
func (n *node) awaitOnlyContainers(names ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprint("the containers are ", names), func() error {
		if left, err := os.ReadDir(n.runTempDir()); err != nil || len(left) > 0 {
			return errors.Join(fmt.Errorf("temporary files: %v", left), err)
		}
		return sameNames(slices.Sorted(strings.FieldsSeq(n.nerd("ps", "-a", "--format", "{{.Names}}"))), names...)
	})
}

// TestRun types `stellar run` on a node with nerdctl.
func TestRun(t *testing.T) {
	t.Parallel()
	n := startNerdctlNode(t, nodeOptions{})
	n.cli("network", "create", "front", "--subnet", "10.98.0.0/16", "--subnet-prefix", "24")
	n.cli("network", "create", "back", "--subnet", "10.99.0.0/16", "--subnet-prefix", "24")
	checkRunInNetworks(t, n)
	checkRunRejected(t, n)
	checkStartOfRejected(t, n)
}

// checkRunInNetworks checks that the flags for networks take effect, and that the exit code is the program's.
func checkRunInNetworks(t *testing.T, n *node) {
	r := n.output(n.runCommand("--rm", "--selinux-enabled=false", "--network", "front", "--network", "back", "--ip", "10.98.0.77", "--mac-address", "02:00:00:00:00:42",
		testx.BusyboxName, "sh", "-c", "until ip addr show eth1 | grep -q 10.99; do sleep 0.1; done; ip addr show eth0; exit 42"))
	hasAddresses := strings.Contains(r.stdout, "inet 10.98.0.77/") && strings.Contains(r.stdout, "ether 02:00:00:00:00:42")
	if r.code != 42 || !hasAddresses || strings.Contains(r.String(), "stellar:") {
		t.Error(r)
	}
	n.awaitOnlyContainers()
}

// checkRunRejected checks that a container without its network is removed, and that the reason is printed once.
func checkRunRejected(t *testing.T, n *node) {
	first := n.output(n.runCommand("-d", "--name", "first", "-n", "default", "-p", "8080:7000", testx.ProbeName, "/bin/probe", "serve", "0.0.0.0:7000"))
	if first.code != 0 || strings.Contains(first.String(), "stellar:") {
		t.Fatal(first)
	}
	const taken = "cannot get its network: host port 8080/tcp is taken: container default/first publishes it"
	sleep := []string{testx.BusyboxName, "sleep", "infinity"}
	for _, tt := range []struct {
		flags, reason string
	}{
		{"-d --restart=always --name second -p 8080:80", "container second " + taken},
		{"--name third -p 8080:80", "container third " + taken},
		{"--rm --name fourth --net default,back -l stellar.io/ip.back=192.0.2.77", "container fourth cannot get its network: network back: address 192.0.2.77 is not in this node's subnet"},
	} {
		r := n.output(n.runCommand(append(strings.Fields(tt.flags), sleep...)...))
		wrongCode := r.code == 0 || strings.HasPrefix(tt.flags, "-d") && r.code != 5
		if wrongCode || strings.Count(r.String(), tt.reason) != 1 || strings.Contains(r.String(), "stellar: warning") {
			t.Errorf("%s: want %q once, got %v", tt.flags, tt.reason, r)
		}
		n.awaitOnlyContainers("first")
	}

	// The reader of the output is gone when the watcher writes the reason.
	const closedPipe = `TMPDIR=$1 "$0" run --pull=never -p 8080:80 "$2" sleep infinity 2>&1 | true`
	n.mustRunProgram("sh", "-c", closedPipe, binary, n.runTempDir(), testx.BusyboxName)
	n.awaitOnlyContainers("first")
	n.nerd("restart", "-t", "0", "first")
	n.answers(n.outside, "192.0.2.1:8080")
}

// checkStartOfRejected checks that a rejected container that an earlier command has created is stopped, not removed.
func checkStartOfRejected(t *testing.T, n *node) {
	// Under the policy "always", containerd would start the stopped container before the command does.
	d := n.project("shop", composeServer+"services: {web: {<<: *server, restart: unless-stopped}}\n")
	d.compose("up", "-d")
	id := n.endpointsOf("shop-web-1")[0].Container
	d.compose("stop")
	if _, err := n.containerd.Ctr("containers", "label", id, "stellar.io/mtu=1"); err != nil {
		t.Fatal(err)
	}
	n.await(id, "rejected")
	if r := d.try("start"); r.code != 5 || !strings.Contains(r.stderr, "shop-web-1 cannot get its network") || !strings.Contains(r.stderr, "stellar.io/mtu") {
		t.Errorf("start: %v", r)
	}
	if info, err := n.containerd.Ctr("containers", "info", id); err != nil || !strings.Contains(info, `explicitly-stopped": "true"`) {
		t.Errorf("the container is gone, or will restart: %v\n%s", err, info)
	}
}
