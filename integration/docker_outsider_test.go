//go:build release

package integration

import (
	"net/netip"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestJoinOpensNothingToPlainContainers joins a server and two homes. Each machine publishes a private app with Docker,
// and runs a container outside Stellar's networks, which must reach no more than before.
func TestJoinOpensNothingToPlainContainers(t *testing.T) {
	t.Parallel()
	p := newPlainDockerPair(t, newDocker, nil)
	server, home := p.server, p.home
	cabin := p.in.newDockerBedOf(newDockerdOf(t, debianDocker), nodeOptions{}, func(m *machine) *machine { return m.atSite(p.in.newSite(20), 14) })
	cabin.startAgent()
	cabin.machine.joinAt(server.machine, "192.0.2.1")
	home.takes("relay", cabin.node)
	machines, inCluster := []*dockerBed{server, home, cabin}, map[*dockerBed]string{}
	for _, m := range machines {
		// The machine has only one subnet so far.
		inCluster[m] = netip.MustParsePrefix(server.subnetOf(m.name)).Addr().Next().String() + ":8080"
		m.startsServer("photos", "--publish", "8080:80")
		m.docker("network", "create", "apps")
		m.startsServer("member", "--network", "apps")
		m.startsServer("declining", "--network", "apps", "--label", "stellar.io/network=false")
		m.startsServer("plain")
		p.stellarDocker(m, "connect", "apps", "--yes")
	}
	check := func(from *dockerBed) {
		t.Helper()
		for _, to := range machines {
			if to != from {
				from.fetches("member", inCluster[to], "photos@"+to.name)
				from.fetchesNothing(inCluster[to], "plain", "declining")
			}
		}
		from.fetches("plain", "192.0.2.1:8080", "photos@"+server.name)
	}
	check(server)
	server.cli("network", "set", "default", "--allow-from", "private") // as in an upgraded cluster
	for _, m := range machines {
		check(m)
	}

	t.Log("a forwarded port is open to every visitor")
	home.startsServer("blog", "--network", "apps")
	server.awaitName("blog")
	server.eventually("the port is added", func() error { _, err := server.run("port", "add", "8081", "blog:80", "--yes"); return err })
	server.fetches("plain", "192.0.2.1:8081", "blog@"+home.name)

	t.Log("without the agent, and after a reboot")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	check(server)
	server.startAgent()
	home.powerOff()
	home.powerOn(true)
	check(home)
}

// startsServer starts a Docker container that answers with NAME@MACHINE.
func (b *dockerBed) startsServer(name string, flags ...string) {
	b.t.Helper()
	args := append([]string{"run", "-d", "--name", name, "--restart", "unless-stopped", "--stop-signal", "SIGKILL"}, flags...)
	b.docker(append(args, testx.BusyboxName, "sh", "-c", "echo "+name+"@"+b.name+" >/tmp/index.html; exec httpd -f -h /tmp")...)
}

// fetches waits until a Docker container gets an answer from a host. Several requests must then all get the wanted page.
func (b *dockerBed) fetches(container, host, want string) {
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
func (b *dockerBed) fetchesNothing(host string, containers ...string) {
	b.t.Helper()
	for _, container := range containers {
		if page := b.docker("exec", container, "sh", "-c", "timeout 2 wget -qO- http://"+host+"/; true"); page != "" {
			b.t.Errorf("for %s on %s, %s leads to %s", container, b.name, host, page)
		}
	}
}
