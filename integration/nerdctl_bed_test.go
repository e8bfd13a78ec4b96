package integration

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// ownFolders runs containerd with private system folders: what nerdctl, its hooks and the
// CNI plugins write to /etc, /opt, /run, /usr and /var/lib stays in $0. The marker is
// written last, so whoever sees it sees all the mounts.
const ownFolders = `set -e
mkdir -p "$0"/opt "$0"/var "$0"/usr "$0"/etc "$0"/work1 "$0"/work2
mount --make-rprivate /
mount -t overlay overlay -o lowerdir=/usr,upperdir="$0"/usr,workdir="$0"/work1 /usr
mount -t overlay overlay -o lowerdir=/etc,upperdir="$0"/etc,workdir="$0"/work2 /etc
mount --bind "$0"/opt /opt
mount --bind "$0"/var /var/lib
mount -t tmpfs tmpfs /run
touch ` + ownFoldersMarker + `
exec "$@"`

const ownFoldersMarker = "/run/stellar-test-folders"

// inOwnFolders runs its arguments, unless they would see the machine's own folders.
const inOwnFolders = `[ -e ` + ownFoldersMarker + ` ] || { echo "refused: not in the test's private mounts" >&2; exit 125; }
exec "$@"`

// debianPlugins is where Debian's package installs the reference CNI plugins.
const debianPlugins = "/usr/lib/cni"

// startNerdctlNode is startNode for a node with nerdctl, on which `stellar cni install` finds Stellar's plugins.
func startNerdctlNode(t *testing.T, o nodeOptions) *node {
	t.Helper()
	testx.NeedContainerd(t, testx.VersionForNerdctl())
	need.Programs(t, debianPlugins+"/host-local")
	if err := cniPlugins(); err != nil {
		t.Fatal(err)
	}
	o.nerdctl, o.noAgent = true, true
	n := startNode(t, o)
	// Without state-dir, the first container can start before the hold has found its bundle.
	n.flags = []string{"--config", n.holdConfig(true)}
	n.startAgent("--init")
	n.awaitReady()
	return n
}

// runProgram runs a program where containerd runs, in the environment of the node's user.
func (n *node) runProgram(program string, args ...string) composeResult {
	return n.output(n.command("/", program, args...))
}

// mustRunProgram is runProgram for what has to work. It returns the standard output.
func (n *node) mustRunProgram(program string, args ...string) string {
	n.t.Helper()
	r := n.runProgram(program, args...)
	if r.code != 0 {
		n.t.Fatalf("%s %s: %v", program, strings.Join(args, " "), r)
	}
	return r.stdout
}

// nerdctlPID is the container's process, 0 if it does not run.
func (n *node) nerdctlPID(name string) int {
	out := n.runProgram(n.engineClient(), "inspect", "-f", "{{.State.Status}} {{.State.Pid}}", name).stdout
	pid, _ := strconv.Atoi(strings.TrimPrefix(strings.TrimSpace(out), "running ")) // Any other output yields 0.
	return pid
}

// stellar runs our command line where containerd runs.
func (n *node) stellar(args ...string) string {
	n.t.Helper()
	return n.mustRunProgram(binary, args...)
}

// TestOwnFoldersProtectTheMachine: a command that misses the private mounts is refused.
func TestOwnFoldersProtectTheMachine(t *testing.T) {
	t.Parallel()
	if out, err := exec.Command("sh", "-c", inOwnFolders, "sh", "true").CombinedOutput(); err == nil || !strings.Contains(string(out), "refused") {
		t.Errorf("a command outside the private mounts: %v: %s", err, out)
	}
}
