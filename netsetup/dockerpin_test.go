package netsetup

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/internal/testx/nftsave"
)

// onAllDockerPaths runs a test with and without the fast path and br_netfilter.
func onAllDockerPaths(t *testing.T, test func(*testing.T, *dockerPair)) {
	t.Parallel()
	for _, fast := range []bool{false, true} {
		for _, bridged := range []string{"0", "1"} {
			t.Run(fmt.Sprintf("fast=%t,br_netfilter=%s", fast, bridged), func(t *testing.T) {
				p := newDockerPair(t, fast, false)
				setBridgeNetfilter(t, p.a.host, bridged)
				test(t, p)
			})
		}
	}
}

// replaceNear gives the Docker address and the MAC address of p.near to a new container, as Docker 26 does. No agent
// notices the change.
func (p *dockerPair) replaceNear(t *testing.T) *container {
	p.a.host.Run(t, "ip", "link", "del", p.near.ep.HostIfname)
	successor := p.a.onBridge("172.31.192.5", "172.31.192.131")
	successor.run("ip", "link", "set", "eth0", "address", p.near.ep.MAC.String())
	serve(t, successor.in, "successor", ":80")
	return successor
}

// expectCall calls over TCP and UDP. Each answer must begin with want; if want is empty, there must be no answer.
func expectCall(t *testing.T, who string, in func(func() error) error, to, want string) {
	t.Helper()
	for _, network := range []string{"tcp4", "udp4"} {
		if want == "" {
			if got, err := callWithin(200*time.Millisecond, in, network, "", to); err == nil {
				t.Errorf("%s reaches %s by %s: %s", who, to, network, got)
			}
		} else if got, err := call(in, network, "", to); !strings.HasPrefix(got, want) {
			t.Errorf("%s to %s by %s: got %q, want %q: %v", who, to, network, got, want, err)
		}
	}
}

// TestLeaseIsPinned checks that a container which takes over a Docker address does not take over the lease.
func TestLeaseIsPinned(t *testing.T) {
	onAllDockerPaths(t, func(t *testing.T, p *dockerPair) {
		callers := map[string]func(func() error) error{
			"another node": p.far.in, "the same bridge": p.client.in, "the host": p.a.host.Do, "a Stellar interface": p.a.server("172.31.192.4").in,
		}
		for who, in := range callers {
			expectCall(t, who, in, "172.31.192.3:80", "172.31.192.3")
		}
		successor := p.replaceNear(t)
		expectCall(t, "the same bridge", p.client.in, "172.31.192.131:80", "successor 172.31.192.130")
		expectCall(t, "the host", p.a.host.Do, "172.31.192.131:80", "successor")
		expectCall(t, "the successor", successor.in, "172.31.192.130:80", "172.31.192.2 172.31.192.131")
		expectCall(t, "the successor", successor.in, "172.31.193.2:80", "172.31.193.2 172.31.192.131")
		for who, in := range callers {
			expectCall(t, who, in, "172.31.192.3:80", "")
		}
		if _, _, err := p.a.n.Attach(t.Context(), successor.spec); err != nil {
			t.Fatal(err)
		}
		for who, in := range callers {
			expectCall(t, who, in, "172.31.192.5:80", "successor")
		}
		expectCall(t, "the attached successor", successor.in, "172.31.193.2:80", "172.31.193.2 172.31.192.5")
	})
}

// TestRepliesToLeaseArePinned checks that a UDP flow which a stopped container has opened does not lead to its successor.
func TestRepliesToLeaseArePinned(t *testing.T) {
	onAllDockerPaths(t, func(t *testing.T, p *dockerPair) {
		open := func(c *container, peer string) (socket *net.UDPConn) {
			err := c.in(func() (err error) {
				socket, err = net.DialUDP("udp4", &net.UDPAddr{Port: 5000}, &net.UDPAddr{IP: net.ParseIP(peer), Port: 5000})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = socket.Close() })
			return socket
		}
		send := func(from, to *net.UDPConn, timeout time.Duration) error {
			_, err := from.Write([]byte("?"))
			if err := errors.Join(err, to.SetReadDeadline(time.Now().Add(timeout))); err != nil {
				t.Fatal(err)
			}
			_, err = to.Read(make([]byte, 1))
			return err
		}
		near, far := open(p.near, "172.31.193.2"), open(p.far, "172.31.192.3")
		if err := errors.Join(send(near, far, time.Minute), send(far, near, time.Minute)); err != nil {
			t.Fatal(err)
		}
		successor := p.replaceNear(t)
		expectCall(t, "the host", p.a.host.Do, "172.31.192.131:80", "successor")
		if send(far, open(successor, "172.31.193.2"), 200*time.Millisecond) == nil {
			t.Error("the successor has received a datagram for the lease")
		}
	})
}

// TestDiscoveredAddressIsPinned follows a proxy, p.client, through a stop of the agent during which an address changes hands.
func TestDiscoveredAddressIsPinned(t *testing.T) {
	onAllDockerPaths(t, func(t *testing.T, p *dockerPair) {
		const address = "172.31.192.131:80"
		namespace, start := int(p.a.n.filters.hostNS()), time.Now()
		request := func(clients *bridgepin.Clients, after time.Duration, wantHolding bool) {
			t.Helper()
			pins, observeErr := clients.Observe()
			holding, err := clients.Set(pins, start.Add(after))
			if err := errors.Join(observeErr, err, clients.Add(p.client.pid, start.Add(after))); err != nil || holding != wantHolding {
				t.Fatalf("after %s: holding = %t: %v", after, holding, err)
			}
		}
		bystander := p.a.dockerServer("172.31.192.4")
		request(bridgepin.NewClients(namespace, p.a.n.SetDiscoveryPins), 0, false)
		expectCall(t, "the proxy", p.client.in, address, "172.31.192.3 172.31.192.130")
		if err := nftsave.RoundTrip(t, p.a.host); err != nil {
			t.Error(err)
		}
		successor := p.replaceNear(t)
		expectCall(t, "another container", bystander.in, address, "successor")
		expectCall(t, "the proxy without an agent", p.client.in, address, "")
		if _, err := call(successor.in, "tcp4", "", "172.31.192.130:80"); err != nil {
			t.Errorf("the successor does not reach the proxy: %v", err)
		}

		next := bridgepin.NewClients(namespace, p.a.n.SetDiscoveryPins)
		if _, _, err := p.a.n.Attach(t.Context(), successor.spec); err != nil {
			t.Fatal(err)
		}
		request(next, time.Hour, true)
		expectCall(t, "the proxy before its reload", p.client.in, address, "")
		request(next, time.Hour+10*time.Second, false)
		p.a.n.fast.sync()
		p.a.expectAnswer(p.a.cfg.FastPath, p.client, address, "successor 172.31.192.130")

		err := p.a.n.Cleanup(t.Context())
		if left := p.a.host.Run(t, "nft", "list", "tables"); err != nil || strings.Contains(left, "stellar") {
			t.Errorf("after Cleanup: %s: %v", left, err)
		}
	})
}
