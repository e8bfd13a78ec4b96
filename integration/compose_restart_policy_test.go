//go:build release

package integration

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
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
	b := newComposeBed(startNode(t, withCompose(t, nodeOptions{})))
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

// TestComposeInterruptedKeepsPolicy: after Ctrl-C or a dropped SSH connection in the middle of an update, every container
// still has `restart: always`.
func TestComposeInterruptedKeepsPolicy(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			b := newComposeBed(startNode(t, withCompose(t, nodeOptions{})))
			d := b.project("shop", slowReplicas)
			d.write(".env", "VERSION=1\n")
			d.compose("up", "-d")
			d.write(".env", "VERSION=2\n")
			cmd := d.composeCommand("up", "-d")
			output, err := cmd.StderrPipe()
			if err := errors.Join(err, cmd.Start()); err != nil {
				t.Fatal(err)
			}
			isStopping := false
			for lines := bufio.NewScanner(output); !isStopping && lines.Scan(); {
				isStopping = strings.Contains(lines.Text(), "Stopping container")
			}
			if err := errors.Join(cmd.Process.Signal(signal), output.Close()); err != nil || !isStopping {
				t.Fatalf("up has ended before it stopped a container: %v", err)
			}
			_ = cmd.Wait() // The update may complete or fail.
			b.wantPolicyAlways()
		})
	}
}

// wantPolicyAlways checks that the node has containers, and that each has the restart policy "always".
func (b *composeBed) wantPolicyAlways() {
	b.t.Helper()
	ids := strings.Fields(b.nerd("ps", "-aq"))
	if len(ids) == 0 {
		b.t.Fatal("no container is left")
	}
	for _, id := range ids {
		if policy := b.nerd("inspect", "--format", `{{index .Config.Labels "containerd.io/restart.policy"}}`, id); policy != "always\n" {
			b.t.Errorf("container %s has the restart policy %q", id, policy)
		}
	}
}
