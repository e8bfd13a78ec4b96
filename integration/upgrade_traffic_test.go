package integration

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestUpgradeUnderTraffic upgrades two nodes from the last release, one after the other. No allowed datagram is lost
// meanwhile, and no forbidden datagram arrives.
func TestUpgradeUnderTraffic(t *testing.T) {
	t.Parallel()
	need.Root(t)
	in, old := newLab(t), nodeOptions{build: releasedProgram(t)}
	a := in.newNode(old).atPublic(1)
	b := in.newNode(nodeOptions{docker: debianDocker, build: old.build}).atPublic(2)
	a.startAgent()
	a.cli("cluster", "init", "--network", "10.208.0.0/12") // This range is clear of the networks that Docker creates.
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, "192.0.2.1")
	allowed, forbidden := upgradeStreams(t, a, b)
	awaitAllowed := func() {
		for _, s := range allowed {
			a.eventually(s.name, func() error { return s.sendOnNewSocket(0, time.Second) })
		}
	}
	awaitAllowed()
	machines := []*node{a, b}

	stop := startUDPStreams(t, slices.Concat(allowed, forbidden))
	for _, m := range machines {
		if err := m.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		m.build = ""
		m.returns()
	}
	a.followed("mesh")
	awaitAllowed()
	stop()
	for _, s := range forbidden {
		if count := s.forbidden.received.Swap(0); count > 0 {
			t.Errorf("%s: %d forbidden datagrams have arrived", s.name, count)
		}
	}
	expectArrivalWithoutRules(machines, forbidden)
}

// upgradeStreams creates networks, containers and ports, and returns a stream for each kind of path between them.
func upgradeStreams(t *testing.T, a, b *node) (allowed, forbidden []udpStream) {
	a.cli("network", "set", "default", "--allow-from", "none")
	a.cli("network", "create", "mesh", "--docker")
	a.cli("network", "create", "staging")
	a.cli("network", "allow", "staging", "default")
	a.followed("mesh")
	a.followed("staging")
	peer := func(n *node, e endpoint) udpPeer { return newUDPPeer(t, n.pidOf(e.Container), e.Address) }
	web, local := peer(a, a.start("web", "publish", "8080:7000/udp")), peer(a, a.start("local"))
	meshed, staged := peer(a, a.in("mesh", "meshed")), peer(b, b.in("staging", "staged"))
	remote, managed := peer(b, b.start("remote")), startManagedPeer(t, b, "mesh")
	remoteEcho, webEcho := remote.echo(t, 7000), web.echo(t, 7000)
	a.forward("2200/udp", "remote:7000", "--yes") // An old agent cannot tell what the port makes public.
	outside := udpPeer{ns: netns.NsHandle(a.outside.FD)}
	a.outside.Run(t, "ip", "route", "add", web.address, "via", "192.0.2.1")

	allowed = []udpStream{
		{name: "inside a network", from: local, to: webEcho.address},
		{name: "across nodes", from: local, to: remoteEcho.address},
		{name: "through a grant", from: staged, to: webEcho.address},
		{name: "to a published port", from: outside, to: "192.0.2.1:8080"},
		{name: "to a forwarded port", from: outside, to: "192.0.2.1:2200"},
		{name: "to the DNS server", from: local, to: a.asker("local").gateway + ":53"},
		{name: "to a managed bridge", from: meshed, to: managed.echo(t, 0).address},
		{name: "from a managed bridge", from: managed, to: meshed.echo(t, 0).address},
	}
	forbidden = []udpStream{
		{name: "between networks", from: meshed, forbidden: web.echo(t, 0)},
		{name: "against a grant", from: remote, forbidden: staged.echo(t, 0)},
		{name: "from a managed bridge to another network", from: managed, forbidden: remote.echo(t, 0)},
		{name: "with a spoofed source", from: local, spoofed: remote.address, forbidden: web.echo(t, 0)},
		{name: "from outside", from: outside, forbidden: web.echo(t, 0)},
	}
	for i, s := range forbidden {
		forbidden[i].to = s.forbidden.address
	}
	return allowed, forbidden
}

// startManagedPeer starts a Docker container on the managed bridge of a network.
func startManagedPeer(t *testing.T, b *node, network string) udpPeer {
	const name = "managed"
	b.eventually("Docker has the network", func() error { _, err := b.daemon.do("network", "inspect", network); return err })
	b.docker("run", "-d", "--name", name, "--network", network, testx.BusyboxName, "sleep", "infinity")
	pid, err := strconv.Atoi(b.docker("inspect", "--format", "{{.State.Pid}}", name))
	if err != nil {
		t.Fatal(err)
	}
	b.eventually("the container has a lease", func() error {
		if found := b.endpointsOf(name); len(found) != 1 || !found[0].Address.IsValid() {
			return fmt.Errorf("its endpoints are %+v", found)
		}
		return nil
	})
	return newUDPPeer(t, pid, b.endpointsOf(name)[0].Address.String())
}

// expectArrivalWithoutRules shows that only the rules have stopped the forbidden streams. It stops the agents.
func expectArrivalWithoutRules(machines []*node, forbidden []udpStream) {
	for _, m := range machines {
		if err := m.stopAgent(syscall.SIGTERM); err != nil {
			m.t.Fatal(err)
		}
		m.host.Run(m.t, "nft", "flush", "ruleset")
	}
	for _, s := range forbidden {
		machines[0].eventually("without rules, a datagram arrives "+s.name, func() error {
			if s.forbidden.received.Load() > 0 {
				return nil
			}
			return errors.Join(errors.New("none has arrived"), s.sendOnNewSocket(0, time.Second))
		})
	}
}
