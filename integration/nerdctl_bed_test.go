package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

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

// Where the reference CNI plugins are installed: by Debian's package, and by their own archive.
const (
	debianPlugins   = "/usr/lib/cni"
	upstreamPlugins = "/opt/cni/bin"
)

// startNerdctlNode starts a node that has the reference plugins in the given folders alone.
func startNerdctlNode(t *testing.T, pluginFolders ...string) *node {
	t.Helper()
	return startNerdctlNodeInMode(t, "", pluginFolders...)
}

// startNerdctlNodeInMode is startNerdctlNode with nodeOptions.mode.
func startNerdctlNodeInMode(t *testing.T, mode string, pluginFolders ...string) *node {
	t.Helper()
	testx.NeedContainerd(t, testx.VersionForNerdctl())
	need.Programs(t, "unshare", "iptables", debianPlugins+"/host-local")
	nerdctl := testx.Nerdctl(t)
	if err := cniPlugins(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := placePlugins(dir, pluginFolders); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, nodeOptions{mode: mode, version: testx.VersionForNerdctl(), through: []string{"unshare", "-m", "sh", "-c", ownFolders, dir}, noAgent: true})
	// Without state-dir, the first container can start before the hold has found its bundle.
	n.flags = []string{"--config", n.holdConfig(true)}
	n.startAgent("--init")
	n.awaitReady()
	n.folders, n.nerdctl = dir, nerdctl
	t.Cleanup(func() {
		out, err := n.do("ps", "-aq")
		for _, id := range strings.Fields(out) {
			if _, e := n.do("rm", "-f", id); e != nil {
				err = errors.Join(err, e)
			}
		}
		if err != nil {
			t.Logf("clean up: %v", err)
		}
	})
	return n
}

// placePlugins prepares dir for ownFolders. It writes only below dir: the distribution's
// plugins are hidden by a whiteout in the overlay's upper layer.
func placePlugins(dir string, folders []string) error {
	if slices.Contains(folders, upstreamPlugins) {
		if err := os.CopyFS(filepath.Join(dir, upstreamPlugins), os.DirFS(debianPlugins)); err != nil {
			return err
		}
	}
	if slices.Contains(folders, debianPlugins) {
		return nil
	}
	whiteout := filepath.Join(dir, debianPlugins)
	if err := os.MkdirAll(filepath.Dir(whiteout), 0o755); err != nil {
		return err
	}
	return unix.Mknod(whiteout, unix.S_IFCHR, 0)
}

// within runs a program where containerd runs, and returns what it wrote.
func (b *node) within(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	// Entering a mount namespace leaves a chroot; --root and --wd return to it.
	argv := append([]string{"--target", strconv.Itoa(b.containerd.PID()), "--mount", "--net", "--root", "--wd", "--", "sh", "-c", inOwnFolders, "sh"}, args...)
	cmd := exec.CommandContext(ctx, "nsenter", argv...)
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin", raceOptions)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrWaitDelay) { // the program has succeeded, and a child still has its output
		return string(out), nil
	}
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// do runs nerdctl.
func (b *node) do(args ...string) (string, error) {
	return b.within(append([]string{b.nerdctl, "--address", b.containerd.Address, "--cgroup-manager", "cgroupfs"}, args...)...)
}

// must is do for what has to work.
func (b *node) must(args ...string) string {
	b.t.Helper()
	out, err := b.do(args...)
	if err != nil {
		b.t.Fatal(err)
	}
	return out
}

// firstSight runs a container to its end and returns the network that its program saw at its
// first instruction.
func (b *node) firstSight(flags ...string) (sight, error) {
	out, err := b.do(append(append([]string{"run", "--rm", "--pull=never"}, flags...), testx.ProbeName, "/bin/probe", "now")...)
	if err != nil {
		return sight{}, err
	}
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "{") { // the others are warnings
			return readSight(b.t, line), nil
		}
	}
	return sight{}, fmt.Errorf("no network was told: %s", out)
}

// keep starts a container that shall run always.
func (b *node) keep(name string, flags ...string) {
	b.t.Helper()
	b.must(append(append([]string{"run", "-d", "--pull=never", "--restart=always", "--name", name}, flags...), testx.BusyboxName, "/bin/sleep", "infinity")...)
}

// nerdctlPID is the container's process, 0 if it does not run.
func (b *node) nerdctlPID(name string) int {
	b.t.Helper()
	out, err := b.do("inspect", "-f", "{{.State.Status}} {{.State.Pid}}", name)
	if fields := strings.Fields(out); err == nil && len(fields) >= 2 && fields[len(fields)-2] == "running" {
		pid, _ := strconv.Atoi(fields[len(fields)-1])
		return pid
	}
	return 0
}

// comesBack restarts the container, kills it, and waits until it runs again.
func (b *node) comesBack(when, name string) {
	b.t.Helper()
	if _, err := b.do("restart", "-t", "0", name); err != nil {
		b.t.Errorf("%s: %v", when, err)
		return
	}
	old := b.nerdctlPID(name)
	if old == 0 {
		b.t.Errorf("%s: %s does not run after its restart", when, name)
		return
	}
	if _, err := b.within("kill", "-9", strconv.Itoa(old)); err != nil {
		b.t.Fatal(err)
	}
	b.eventually(when+": "+name+", which shall run always, runs again", func() error {
		if pid := b.nerdctlPID(name); pid == 0 || pid == old {
			return errors.New("not yet")
		}
		return nil
	})
}

// stellar runs our command line where containerd runs.
func (b *node) stellar(args ...string) string {
	b.t.Helper()
	socket := "unix://" + filepath.Join(b.dir, "run", "stellar.sock")
	out, err := b.within(append([]string{binary, "-a", socket}, args...)...)
	if err != nil {
		b.t.Fatal(err)
	}
	return out
}

// TestOwnFoldersProtectTheMachine: a command that misses the private mounts is refused, and
// hiding the distribution's plugins from a node leaves them on the machine.
func TestOwnFoldersProtectTheMachine(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t)
	if out, err := exec.Command("sh", "-c", inOwnFolders, "sh", "true").CombinedOutput(); err == nil || !strings.Contains(string(out), "refused") {
		t.Errorf("a command outside the private mounts: %v: %s", err, out)
	}
	if _, err := b.within("test", "!", "-e", debianPlugins); err != nil {
		t.Errorf("the node sees the hidden plugins: %v", err)
	}
	if _, err := os.Stat(debianPlugins + "/host-local"); err != nil {
		t.Errorf("the machine lost its plugins: %v", err)
	}
}
