package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// These are the short IDs of the containers in pinBed, and the Docker addresses of the proxy and the app.
const (
	proxyID, appID, otherID = "aaaaaaaaaaaa", "bbbbbbbbbbbb", "cccccccccccc"
	proxyAddr, appAddr      = "172.18.0.2", "172.18.0.3"
)

// pinBed has a Docker bridge with a proxy and an app, the node's real rules, and a running DNS server. The proxy has read
// the app's address from a discovery socket. The bed mocks Docker's DNS server for the proxy.
type pinBed struct {
	t      *testing.T
	host   *testx.NetNS
	server *Server
	proxy  bridged
	app    bridged                // the container that has appAddr
	inDNS  atomic.Pointer[string] // the ID that Docker's DNS server resolves to appAddr
	denied atomic.Int32           // counts the queries for other names
	ports  int
}

// bridged is a container on the bridge. It answers each TCP connection with its ID.
type bridged struct {
	id, port string
	ns       *testx.NetNS
	pid      int
}

func newPinBed(t *testing.T) *pinBed {
	need.Programs(t, "nft")
	b := &pinBed{t: t, host: testx.NewNetNS(t), server: New(Config{})}
	b.host.Run(t, "ip", "link", "add", "br-shop", "up", "type", "bridge")
	b.proxy, b.app = b.start(proxyID, proxyAddr), b.start(appID, appAddr)
	b.inDNS.Store(new(appID))
	b.startAgent()
	proxy, app := leaseHost("172.16.0.2", "proxy", ipam.Service{}, ipam.LeaseNames{}), leaseHost("172.16.0.3", "app", ipam.Service{}, ipam.LeaseNames{})
	proxy.Owner, app.Owner = "moby/"+proxyID+"1234", "moby/"+appID+"1234"
	b.server.zone = zoneOfHosts(proxy, app)

	socket, docker := filepath.Join(t.TempDir(), "s"), &dns.Server{Handler: b}
	l, err := net.Listen("unix", socket)
	b.must(errors.Join(err, b.proxy.ns.Do(func() (err error) {
		docker.PacketConn, err = net.ListenPacket("udp4", dnsrelay.Resolver.String())
		return err
	})))
	keeper := feeder.NewRelayKeeper(socket, b.server.log)
	var tasks errgroup.Group // If one of these tasks fails, a connection of the test fails too.
	tasks.Go(docker.ActivateAndServe)
	tasks.Go(func() error { return b.server.Run(t.Context()) })
	tasks.Go(func() error { return b.server.Control(t.Context(), l, func(int) {}) })
	tasks.Go(func() error { return keeper.Run(t.Context()) })
	t.Cleanup(func() { _, _ = docker.PacketConn.Close(), tasks.Wait() })
	register := func(c bridged, owner string, lease netip.Addr, dockerAddr string) {
		link := control.DockerLink{Network: "shop", DockerNetwork: "shop", Lease: lease, Addr: addr(dockerAddr), Connected: true}
		config := control.Relay{Owner: owner, Client: lease, Links: []control.DockerLink{link}}
		wait.Until(t, "the server has the sockets", func() error { return keeper.Set(t.Context(), config, c.pid, func() bool { return false }) })
	}
	register(b.proxy, proxy.Owner, proxy.Addr, proxyAddr)
	register(b.app, app.Owner, app.Addr, appAddr)
	keeper.SetPins(map[string][]control.Pin{proxyID: {{Addr: addr(proxyAddr), Container: proxyID}, {Addr: addr(appAddr), Container: appID}}})
	b.expectReaches(appID)
	return b
}

func (b *pinBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// start adds a container with a new bridge port. As in Docker 26, the MAC address depends only on the IP address.
func (b *pinBed) start(id, address string) bridged {
	b.ports++
	c := bridged{id: id, port: fmt.Sprint("veth", b.ports), ns: testx.NewNetNS(b.t)}
	c.pid = testx.Sleeper(b.t, c.ns)
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf("ip link add %s master br-shop up type veth peer name eth0 netns %d", c.port, c.pid))
	mac := fmt.Sprintf("02:42:ac:12:00:%02x", addr(address).As4()[3])
	c.ns.Run(b.t, "sh", "-ec", "ip link set eth0 address "+mac+" up; ip address add "+address+"/16 dev eth0")
	var l net.Listener
	b.must(c.ns.Do(func() (err error) { l, err = net.Listen("tcp4", ":80"); return err }))
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, id) // The caller notices a missing answer.
			_ = conn.Close()
		}
	})
	b.t.Cleanup(func() { _ = l.Close(); serving.Wait() })
	return c
}

// replaceApp stops the container at appAddr, and starts the given container there. No agent notices the change.
func (b *pinBed) replaceApp(id string) {
	b.inDNS.Store(new(""))
	b.host.Run(b.t, "ip", "link", "del", b.app.port)
	b.app = b.start(id, appAddr)
	b.inDNS.Store(&id)
}

// startAgent does what a starting agent does to the pins. It reports whether a pin of the previous agent stays in force.
func (b *pinBed) startAgent() (holding bool) {
	keeper := rules.New(b.host.FD)
	defer keeper.Close()
	w := noderules.NewWriter(keeper, func() {})
	host := noderules.Host{Range: netip.MustParsePrefix("172.16.0.0/16"), Subnet: netip.MustParsePrefix("172.16.0.0/24"), Gateway: addr("172.16.0.1"), NamedGateway: addr("169.254.1.1")}
	installed, err := w.Installed(host)
	b.must(errors.Join(err, w.Start(installed.Node)))
	clients := bridgepin.NewClients(b.host.FD, func(pins []noderules.DiscoveryPin) error {
		return w.Update(func(n *noderules.Node) { n.DiscoveryPins = pins })
	})
	holding, err = clients.Set([]bridgepin.Pin{{Addr: addr(appAddr), Port: b.app.port, Container: b.app.id}}, time.Now())
	b.must(errors.Join(err, clients.Add(b.proxy.pid, time.Now())))
	return holding
}

func (b *pinBed) ServeDNS(w dns.ResponseWriter, m *dns.Msg) {
	if m.Question[0].Name != *b.inDNS.Load()+".shop." {
		_ = w.WriteMsg(new(dns.Msg).SetRcode(m, dns.RcodeNameError)) // The server repeats an unanswered query.
		b.denied.Add(1)
		return
	}
	_ = w.WriteMsg(says("A " + appAddr)(m)) // The server repeats an unanswered query.
}

// call connects from the proxy to appAddr, and returns the ID of the container that answers.
func (b *pinBed) call(timeout time.Duration) (id string, err error) {
	err = b.proxy.ns.Do(func() error {
		conn, err := net.DialTimeout("tcp4", appAddr+":80", timeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		answer, err := io.ReadAll(conn)
		id = string(answer)
		return err
	})
	return id, err
}

func (b *pinBed) expectReaches(want string) {
	b.t.Helper()
	wait.Until(b.t, "the proxy reaches "+want, func() error {
		got, err := b.call(time.Second)
		if err == nil && got != want {
			b.t.Fatalf("the proxy reaches %s, want %s", got, want)
		}
		return err
	})
}

func (b *pinBed) expectBlocked(when string) {
	b.t.Helper()
	if id, err := b.call(200 * time.Millisecond); err == nil {
		b.t.Errorf("%s, the proxy reaches %s", when, id)
	}
}

// probe returns a Probe that sends from the proxy's relay.
func (b *pinBed) probe(container string) bridgepin.Probe {
	for _, r := range b.server.relays.all() {
		if r.config.Load().ShortID() == proxyID {
			return r.probe(control.Pin{Addr: addr(appAddr), Container: container})
		}
	}
	b.t.Fatal("the proxy has no relay")
	return bridgepin.Probe{}
}

// TestProxyReachesRestartedNeighbour restarts an app while the agent is stopped. The proxy must reach the app at its old
// address, but no other container that gets the address.
func TestProxyReachesRestartedNeighbour(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.replaceApp(appID)
	b.expectReaches(appID)

	b.replaceApp(otherID)
	b.expectBlocked("right after another container's start")
	before := b.denied.Load()
	wait.Until(t, "the server has checked the pin twice", func() error {
		if b.denied.Load() < before+2 {
			return errors.New("too few queries")
		}
		return nil
	})
	b.expectBlocked("after the server's checks")

	b.replaceApp(appID)
	b.expectReaches(appID)
}

// TestPinOpensOnlyForItsOwner sends the probes that a late or misinformed DNS server would send.
func TestPinOpensOnlyForItsOwner(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	begin := func(p bridgepin.Probe) {
		wait.Until(t, "the first probe is sent", func() error { _, err := p.Begin(); return err })
	}
	// The server's own checks must not come between the probes, so take the pins from it.
	wait.Until(t, "the server has the pins", func() error {
		for _, r := range b.server.relays.all() {
			if config := *r.config.Load(); len(config.Pins) > 0 {
				config.Pins = nil
				b.server.relays.update(&config)
				return nil
			}
		}
		return errors.New("no relay has pins")
	})
	b.replaceApp(appID)
	begin(b.probe(appID))
	b.expectBlocked("after only the first probe")
	b.replaceApp(otherID)
	b.must(b.probe(appID).Confirm())
	b.expectBlocked("after an address has changed hands between the probes")

	begin(b.probe(otherID))
	b.must(b.probe(otherID).Confirm())
	b.expectBlocked("after the probes for another container")

	vacant := b.probe(appID)
	vacant.Addr = addr("172.18.0.99")
	if _, err := vacant.Begin(); err == nil {
		t.Error("Begin succeeds for an address that no container has")
	}
	b.replaceApp(appID)
	begin(b.probe(appID))
	b.must(b.probe(appID).Confirm())
	b.expectReaches(appID)
	if err := nftsave.RoundTrip(t, b.host); err != nil {
		t.Error(err)
	}
}

// TestNextAgentKeepsRestartedNeighbour starts agents while the proxy still has its old routes.
func TestNextAgentKeepsRestartedNeighbour(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.replaceApp(appID)
	b.expectReaches(appID)
	b.inDNS.Store(new("")) // From now on, the DNS server confirms nothing.
	if holding := b.startAgent(); holding {
		t.Error("the agent holds the old pin of a container that has only restarted")
	}
	if set := b.host.Run(t, "nft", "list", "set", "bridge", "stellar", "discovery-confirmed"); !strings.Contains(set, b.app.port) {
		t.Errorf("the agent has deleted the confirmation:\n%s", set)
	}
	b.expectReaches(appID)

	b.replaceApp(otherID)
	if holding := b.startAgent(); !holding {
		t.Error("the agent does not hold the old pin against another container")
	}
	b.expectBlocked("after the agent's start")
	b.replaceApp(appID)
	b.expectReaches(appID)
}
