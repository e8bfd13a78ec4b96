package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestSecretsStayWhereTheyBelong forms a cluster by a shared secret, and lets discovery carry a label from one node to the
// other. It then looks for that label, the secret, a token and the keys wherever docs/security.md says that they are not.
func TestSecretsStayWhereTheyBelong(t *testing.T) {
	t.Parallel()
	need.Programs(t, "curl")
	const secret, label = "9c1f6a3e5b7d42c8a0e4f2b6d8c1a3e57f9b0d2c", "hunter2-of-a-discovered-label"
	config := fmt.Sprintf("[log]\nlevel = 'debug'\n[cluster]\njoin = ['192.0.2.1']\nfounder = '192.0.2.1'\nsecret-file = %q", writeConfig(t, secret))
	in := newLab(t)
	server, home := in.newNode(nodeOptions{config: config}).atPublic(1), in.newNode(nodeOptions{config: config}).atSite(in.newSite(10), 12)
	for _, n := range []*node{server, home} {
		n.startAgent()
		n.awaitReady()
	}
	server.cli("network", "set", "default", "--discovery", "--yes")
	labels := networked()
	labels["com.example.password"] = label
	home.runContainer(testx.Run{ID: "vault", Labels: labels})
	server.eventually("the server's discovery socket has the label", func() error {
		out, err := server.host.Output("curl", "-fsS", "--noproxy", "*", "--unix-socket", server.discoverySocket("default"), "http://docker/containers/json")
		if !strings.Contains(out, label) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})

	token := server.token()
	parsed, err := pki.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	tokenSecret := parsed.Secret.Bytes()
	inNoBackup := secrets{"label": []byte(label), "shared secret": []byte(secret), "token": []byte(token), "token's secret": tokenSecret[:]}
	keys := secrets{}
	keys.key(t, filepath.Join(server.dir, "data", "tls", "ca.key"))

	snapshot := filepath.Join(t.TempDir(), "snapshot")
	server.eventually("the snapshot has the container's name as plain text", func() error {
		if _, err := server.run("raft", "snapshot", "save", snapshot); err != nil {
			return err
		}
		if !strings.Contains(fileText(t, snapshot), "vault") {
			return errors.Join(errors.New("the name is missing"), os.Remove(snapshot))
		}
		return nil
	})
	files := map[string]string{"the snapshot": fileText(t, snapshot), "the backup": fileText(t, server.backup())}
	for _, n := range []*node{server, home} {
		n.addOutputs(files)
		n.wantPrivate("data", "run/stellar.sock", "run/stellar-dns.sock", "run/discovery")
	}
	found := inNoBackup.in(files)
	delete(files, "the backup") // It has the CA's key on purpose.
	for _, n := range []*node{server, home} {
		keys.key(t, filepath.Join(n.dir, "data", "tls", "node.key")) // It replaces the former node's key.
		found = slices.Concat(found, keys.in(files))
	}
	for _, leak := range found {
		t.Error(leak)
	}
}

// addOutputs adds the node's log, metrics and bug report to files.
func (n *node) addOutputs(files map[string]string) {
	n.t.Helper()
	for name, text := range n.report("report") {
		files[name+" of the report of node "+n.name] = text
	}
	_, files["the metrics of node "+n.name] = n.get("/metrics")
	files["the log of node "+n.name] = fileText(n.t, n.log)
}

// wantPrivate fails if other users than root and the group stellar have any right to one of the agent's files. The group
// may use only sockets.
func (n *node) wantPrivate(paths ...string) {
	n.t.Helper()
	for _, path := range paths {
		info, err := os.Stat(filepath.Join(n.dir, path))
		if err != nil {
			n.t.Fatal(err)
		}
		forbidden := fs.FileMode(0o007)
		if info.IsDir() {
			forbidden = 0o077
		}
		if info.Mode()&forbidden != 0 {
			n.t.Errorf("%s of node %s has the mode %s", path, n.name, info.Mode())
		}
	}
}

func fileText(t testing.TB, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
