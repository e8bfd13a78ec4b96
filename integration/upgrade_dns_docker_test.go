//go:build release

package integration

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestUpgradeLosesNoQueryInDocker replaces the DNS server several times while a Docker container resolves a name of the cluster
// and a name that only Docker knows.
func TestUpgradeLosesNoQueryInDocker(t *testing.T) {
	t.Parallel()
	need.Root(t)
	next := filepath.Join(t.TempDir(), "stellar-next")
	if err := buildAgent(next, "-ldflags", "-X main.version="+nextVersion); err != nil {
		t.Fatal(err)
	}
	pair := newMachinePair(t, nodeOptions{docker: debianDocker})
	server, home := pair.server, pair.home
	for _, m := range []*node{server, home} {
		m.docker("network", "create", "edge")
		m.stellarDocker("connect", "edge", "--join", "--yes")
	}
	server.serveName("remote", "--network", "edge")
	home.serveName("client", "--network", "edge")
	home.docker("network", "create", "private")
	home.docker("network", "connect", "private", "client")
	home.runNamed("neighbour", "--network", "private")
	pid, err := strconv.Atoi(home.docker("inspect", "--format", "{{.State.Pid}}", "client"))
	if err != nil {
		t.Fatal(err)
	}
	home.eventually("the client resolves the other machine's name", func() (err error) {
		inside(t, pid, func() error { err = askOnce("tcp", "127.0.0.11", "remote"); return nil })
		return err
	})

	stop := askWithoutPause(t, pid, "127.0.0.11", "remote", "neighbour")
	defer stop()
	for _, build := range []string{next, "", next, ""} {
		home.upgradeDNSServer(build)
		r := home.output(home.command("/", binary, "check"))
		if text := r.String(); strings.Contains(text, "container-resolv-conf") || strings.Contains(text, "container-dns") {
			t.Errorf("check after the upgrade: %s", text)
		}
		home.eventually("the former DNS server has ended", func() error {
			return sameNames([]string{strconv.Itoa(len(home.dnsServers()))}, "1")
		})
	}
}
