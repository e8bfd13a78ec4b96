//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx"
)

// plainDockerPair is a cluster of a public server and a home machine behind a NAT. Both machines run Docker, and none of
// Docker's networks is in the cluster yet.
type plainDockerPair struct {
	t            *testing.T
	in           *lab
	site         *lanSite
	server, home *node
}

func newPlainDockerPair(t *testing.T, version string, images []testx.Image) *plainDockerPair {
	t.Helper()
	p := &plainDockerPair{t: t, in: newLab(t)}
	p.site = p.in.newSite(10)
	p.server = p.in.newNode(nodeOptions{docker: version, images: images}).atPublic(1)
	p.home = p.in.newNode(nodeOptions{docker: version, images: images}).atSite(p.site, 12)
	p.server.startAgent("--init")
	p.server.awaitReady()
	p.home.startAgent()
	p.home.joinAt(p.server, "192.0.2.1")
	return p
}

// withEachDockerPair runs a subtest for each tested version of Docker.
func withEachDockerPair(t *testing.T, images []testx.Image, test func(*plainDockerPair)) {
	for _, version := range []string{debianDocker, newDocker} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			test(newPlainDockerPair(t, version, images))
		})
	}
}

// stellarDocker runs `stellar docker` on a machine. The command must succeed.
func (p *plainDockerPair) stellarDocker(m *node, args ...string) {
	p.t.Helper()
	r := m.outputAgreeing(m.command("/", binary, append([]string{"docker"}, args...)...))
	p.t.Logf("%s: stellar docker %v: %v", m.name, args, r)
	if r.code != 0 {
		p.t.Fatal(m.tail())
	}
}

// startsServer starts a Docker container that answers with NAME@MACHINE.
func (b *node) startsServer(name string, flags ...string) {
	b.t.Helper()
	args := append([]string{"run", "-d", "--name", name, "--restart", "unless-stopped", "--stop-signal", "SIGKILL"}, flags...)
	b.docker(append(args, testx.BusyboxName, "sh", "-c", "echo "+name+"@"+b.name+" >/tmp/index.html; exec httpd -f -h /tmp")...)
}

// fetches waits until a Docker container gets an answer from a host. Several requests must then all get the wanted page.
func (b *node) fetches(container, host, want string) {
	b.t.Helper()
	var pages string
	b.eventually(container+" reaches "+host, func() (err error) {
		pages, err = b.daemon.do("exec", container, "sh", "-ec", "for i in 1 2 3 4 5 6; do timeout 5 wget -qO- http://"+host+"/; done >/tmp/pages; sort -u /tmp/pages")
		return err
	})
	if pages != want {
		b.t.Errorf("for %s on %s, %s leads to %q, want %q", container, b.name, host, pages, want)
	}
}

// fetchesNothing checks that none of the running Docker containers gets an answer from a host.
func (b *node) fetchesNothing(host string, containers ...string) {
	b.t.Helper()
	for _, container := range containers {
		if page := b.docker("exec", container, "sh", "-c", "timeout 2 wget -qO- http://"+host+"/; true"); page != "" {
			b.t.Errorf("for %s on %s, %s leads to %s", container, b.name, host, page)
		}
	}
}
