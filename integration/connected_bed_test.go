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
	in           *internet
	site         *lanSite
	server, home *dockerBed
}

func newPlainDockerPair(t *testing.T, version string, images []testx.Image) *plainDockerPair {
	t.Helper()
	p := &plainDockerPair{t: t, in: newInternet(t)}
	p.site = p.in.newSite(10)
	p.server = p.in.newDockerBedOf(newDockerdOf(t, version), nodeOptions{images: images}, func(m *machine) *machine { return m.atPublic(1) })
	p.home = p.in.newDockerBedOf(newDockerdOf(t, version), nodeOptions{images: images}, func(m *machine) *machine { return m.atSite(p.site, 12) })
	p.server.startAgent("--init")
	p.server.awaitReady()
	p.home.startAgent()
	p.home.machine.joinAt(p.server.machine, "192.0.2.1")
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
func (p *plainDockerPair) stellarDocker(m *dockerBed, args ...string) {
	p.t.Helper()
	r := m.outputAgreeing(m.command("/", binary, append([]string{"docker"}, args...)...))
	p.t.Logf("%s: stellar docker %v: %v", m.name, args, r)
	if r.code != 0 {
		p.t.Fatal(m.tail())
	}
}
