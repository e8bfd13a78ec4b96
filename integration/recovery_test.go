package integration

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// offline calls the CLI on n's host without an agent to speak to.
func (n *node) offline(args ...string) (string, error) {
	n.t.Helper()
	args = append(args, "--data-dir", filepath.Join(n.dir, "data"), "--run-dir", filepath.Join(n.dir, "run"), "--node-name", n.name)
	return n.host.Output(binary, args...)
}

// claimed waits until n, in the generation, says that all members have claimed what
// they hold.
func (n *node) claimed(members int) {
	n.t.Helper()
	n.eventually("all have claimed", func() error {
		out, _ := n.run("status")
		if !strings.Contains(out, fmt.Sprintf("all %d nodes have claimed", members)) {
			return errors.New(out)
		}
		return nil
	})
}

// formServers makes a cluster of voters, each of which can be recovered: it has the CA key and
// the routes to the others. It starts a container on each.
func formServers(servers []*node) map[*node]endpoint {
	t := servers[0].t
	t.Helper()
	form(servers)
	awaitVoters(t, servers)
	running := map[*node]endpoint{}
	for _, n := range servers {
		n.routed(servers...)
		n.eventually(n.name+" has the cluster's key", func() error {
			_, err := os.Stat(filepath.Join(n.dir, "data", "tls", "ca.key"))
			return err
		})
		running[n] = n.start(unique("run-" + n.name))
	}
	for _, n := range servers {
		n.leased(slices.Collect(maps.Values(running))...)
	}
	return running
}

// recoverAlone makes a stopped server the only voter, and starts its agent.
func (n *node) recoverAlone() {
	n.t.Helper()
	if out, err := n.offline("raft", "recover", "-y"); err != nil || !strings.Contains(out, "Recovered:   yes") {
		n.t.Fatalf("recover: %v\n%s", err, out)
	}
	n.startAgent()
}

// loseDisk kills the agent and removes its data directory.
func (n *node) loseDisk() {
	n.t.Helper()
	_ = n.stopAgent(syscall.SIGKILL)
	if err := n.removeData(); err != nil {
		n.t.Fatal(err)
	}
}

// copyData stops the agent, copies its data directory and starts it again. After loseDisk,
// recoverFromCopy puts the copy back and calls recoverAlone.
func (n *node) copyData() (recoverFromCopy func()) {
	n.t.Helper()
	data, kept := filepath.Join(n.dir, "data"), filepath.Join(n.dir, "copy")
	_ = n.stopAgent(syscall.SIGTERM)
	if err := os.CopyFS(kept, os.DirFS(data)); err != nil {
		n.t.Fatal(err)
	}
	n.returns()
	return func() {
		n.t.Helper()
		if err := os.CopyFS(data, os.DirFS(kept)); err != nil {
			n.t.Fatal(err)
		}
		n.recoverAlone()
	}
}
