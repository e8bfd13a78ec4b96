package netsetup

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// joinOtherBridge does what `docker network connect` does if otherBridge is the bed's second bridge, and takes the default
// routes. The container gets the addresses 10.9.2.host and fd09:2::host.
func (e *exitBed) joinOtherBridge(container *testx.NetNS, host int) {
	e.t.Helper()
	fill := strings.NewReplacer("CONTAINER", container.Name, "#", fmt.Sprint(host)).Replace
	e.home.host.Run(e.t, "sh", "-ec", fill("ip link add veth100000# up master "+otherBridge+" type veth peer name eth1 netns CONTAINER"))
	container.Run(e.t, "sh", "-ec", fill(`
		ip link set lo up
		ip link set eth1 up
		ip address add 10.9.2.#/24 dev eth1
		ip address add fd09:2::#/64 dev eth1 nodad
		ip route replace default via 10.9.2.1
		ip -6 route replace default via fd09:2::1`))
	for _, gateway := range []string{"10.9.2.1", "fd09:2::1"} {
		wait.Until(e.t, "the container reaches its new gateway", func() error {
			_, err := container.Output("ping", "-c1", "-W1", gateway)
			return err
		})
	}
}

// expectNoLeak lets a container send by both IP versions, also from each of the given addresses.
func (e *exitBed) expectNoLeak(when string, container *testx.NetNS, sources ...string) {
	e.t.Helper()
	sendDatagram(container.Do, remoteAddress)
	sendDatagram(container.Do, remoteAddress6)
	for _, source := range sources {
		_ = container.Do(func() error { // The kernel may refuse the datagram.
			conn, err := net.ListenPacket("udp4", source+":0")
			if err != nil {
				e.t.Errorf("%s: %v", when, err)
				return err
			}
			defer conn.Close()
			_, err = conn.WriteTo([]byte("?"), &net.UDPAddr{IP: net.ParseIP(remoteAddress), Port: 9})
			return err
		})
	}
	if leaks := e.leaks(); leaks != "0" {
		e.t.Errorf("%s: %s packets have left from the home's address", when, leaks)
	}
}

// newGuestBed has a running container in the network with the exit, and a neighbour on otherBridge.
func newGuestBed(t *testing.T) (e *exitBed, app, neighbour *testx.NetNS) {
	e = newExitBed(t, testx.NewNetNS)
	app, neighbour = e.dockerContainer(mailBridge), e.dockerContainer(otherBridge)
	app.Run(t, "ip", "link", "set", "lo", "up")
	testx.Sleeper(t, app)
	testx.Sleeper(t, neighbour)
	e.apply(exitSpec())
	e.expect("the app", app.Do, remoteAddress+":80", "remote "+exitAddress)
	e.leaks()
	return e, app, neighbour
}

func TestExitHoldsInSecondNetwork(t *testing.T) {
	t.Parallel()
	e, app, neighbour := newGuestBed(t)
	serve(t, app.Do, "app", ":80")

	e.joinOtherBridge(app, 3)
	e.expectNoLeak("before the agent sees the interface", app, "10.9.1.2", "10.9.2.3")
	e.expect("the neighbour", neighbour.Do, "10.9.2.3:80", "app 10.9.2.2")

	e.applyLocks(exitSpec())
	e.expect("the app", app.Do, remoteAddress+":80", "remote "+exitAddress)
	e.expectNoLeak("with both networks", app, "10.9.1.2", "10.9.2.3")
	app.Run(t, "nft", "flush ruleset")
	e.expectNoLeak("after a flush in the container", app, "10.9.1.2", "10.9.2.3")
	e.expect("the neighbour", neighbour.Do, remoteAddress+":80", "remote "+homeAddress)

	t.Log("Docker publishes a port in the network of the default route.")
	e.router.Run(t, "nft", "flush chain ip home in; table ip home { chain ports { type nat hook prerouting priority -100; iifname wan tcp dport 8003 dnat to 192.168.1.2; }; }")
	e.home.host.Run(t, "nft", "add rule ip docker in fib daddr type local tcp dport 8003 dnat to 10.9.2.3:80")
	e.lock = restartedLock(e)
	e.applyLocks(exitSpec())
	e.expect("the internet", e.remote.Do, homeAddress+":8003", "app "+remoteAddress, "tcp4")

	t.Log("The app leaves the network with the exit.")
	app.Run(t, "ip", "link", "del", "eth0")
	e.applyLocks(exitSpec())
	e.expect("the app", app.Do, remoteAddress+":80", "remote "+homeAddress)
	expectNoTables(t, app)
}

// TestExitBlocksMacvlan gives the app a default route that does not pass the host.
func TestExitBlocksMacvlan(t *testing.T) {
	t.Parallel()
	e, app, _ := newGuestBed(t)
	serve(t, e.router.Do, "router", "192.168.1.1:80")
	// A veth pair to the router has the same effect as a macvlan, which not every kernel has.
	e.router.Run(t, "sh", "-ec", "ip link add direct up type veth peer name eth1 netns "+app.Name+"; ip route add 192.168.1.9 dev direct")
	e.router.Run(t, "nft", "add rule inet watch in iifname direct ip daddr "+remoteAddress+" counter name leaks")
	app.Run(t, "sh", "-ec", "ip link set eth1 up; ip address add 192.168.1.9/24 dev eth1; ip route replace default via 192.168.1.1")
	for _, when := range []string{"at once", "after the agent's round"} {
		e.expect("the app", app.Do, "192.168.1.1:80", "router 192.168.1.9")
		e.expectNoLeak(when, app, "10.9.1.2", "192.168.1.9")
		e.lock = restartedLock(e)
		e.applyLocks(exitSpec())
	}

	t.Log("Another process removes the exit.")
	wait.Until(t, "the locks are removed", func() error { return exitlock.Remove(e.home.host.FD) })
	expectNoTables(t, app)
	sendDatagram(app.Do, remoteAddress)
	if e.leaks() == "0" {
		t.Error("the app's packets are not counted")
	}
}

// TestExitHoldsWithoutAgent starts a container on a shared bridge, and applies nothing.
func TestExitHoldsWithoutAgent(t *testing.T) {
	t.Parallel()
	e, _, neighbour := newGuestBed(t)
	spec := exitSpec()
	spec.SharedBridges = []string{otherBridge}
	e.applyLocks(spec)

	started := testx.NewNetNS(t)
	testx.Sleeper(t, started)
	e.joinOtherBridge(started, 3)
	e.expectNoLeak("on a shared bridge", started)
	e.expect("the known neighbour", neighbour.Do, remoteAddress+":80", "remote "+homeAddress)

	t.Log("The agent starts, and dockerd has not yet named the container's other network.")
	e.leaks() // The neighbour has used the home's address.
	const newBridge = "br-aaaaaaaaaaaa"
	e.home.host.Run(t, "sh", "-ec", "ip link add "+newBridge+" up type bridge; ip link add veth2000000 up master "+newBridge+" type veth peer name eth0 netns "+started.Name)
	e.applyLocks(spec)
	e.expectNoLeak("beside an unidentified bridge", started)

	spec.DirectBridges = append(spec.DirectBridges, newBridge)
	e.applyLocks(spec)
	e.expect("the identified container", started.Do, remoteAddress+":80", "remote "+homeAddress)
}

// TestExitHoldsBeforeAttach announces a running container that gets its other network first.
func TestExitHoldsBeforeAttach(t *testing.T) {
	t.Parallel()
	e, _, _ := newGuestBed(t)
	spec := exitSpec()
	spec.Networks = map[string]exitroute.Treatment{"mail": exitroute.Routed}
	e.applyLocks(spec)

	late := testx.NewNetNS(t)
	if _, err := e.lock.Expect("late", fmt.Sprintf("/proc/%d/ns/net", testx.Sleeper(t, late)), []string{"proxy", "mail"}); err != nil {
		t.Fatal(err)
	}
	outdated, err := e.lock.Observe()
	if err != nil {
		t.Fatal(err)
	}
	e.joinOtherBridge(late, 3)
	e.expectNoLeak("before the agent sees the interface", late)
	wait.Until(t, "the locks are refreshed", e.lock.Refresh)
	e.expect("the container", late.Do, remoteAddress+":80", "remote "+exitAddress)

	t.Log("A round that has waited for dockerd applies an older observation.")
	wait.Until(t, "the locks are applied", func() error {
		applied, _ := e.lock.Applied()
		spec.Local = applied.Local
		return e.lock.Apply(spec, outdated)
	})
	e.expect("the container", late.Do, remoteAddress+":80", "remote "+exitAddress)

	e.lock.Forget("late")
	e.applyLocks(spec)
	e.expect("the container", late.Do, remoteAddress+":80", "remote "+homeAddress)
}

// restartedLock returns the Lock of a new agent.
func restartedLock(e *exitBed) *exitlock.Lock {
	lock := exitlock.New(e.home.host.FD)
	e.t.Cleanup(lock.Close)
	return lock
}

func expectNoTables(t *testing.T, container *testx.NetNS) {
	t.Helper()
	if tables := container.Run(t, "nft", "list tables"); strings.Contains(tables, "table") {
		t.Errorf("the container still has:\n%s", tables)
	}
}
