package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// These are the addresses of a connectedBed.
const (
	connectedLease, remoteLease                    = "10.99.0.2", "10.99.0.3"
	connectedDocker, dockerNeighbour, dockerRouter = "192.168.200.2", "192.168.200.3", "192.168.200.1"
	publishedClient                                = "198.51.100.9" // a published port's client, without docker-proxy
)

// connectedBed has a container in a connected network, with a strict rp_filter. The namespace docker stands in for
// everything behind Docker's interface.
type connectedBed struct {
	*bed
	c, remote *container
	docker    *testx.NetNS
}

// newConnectedBed returns a bed whose container has neither interface yet.
func newConnectedBed(t *testing.T, change ...func(*Config)) *connectedBed {
	t.Helper()
	need.Programs(t, "nft")
	b := &connectedBed{bed: newBed(t, change...).ensure(), docker: testx.NewNetNS(t)}
	b.setNetworks([]NetworkSpec{staging, prod})
	b.c, b.remote = b.container(connectedLease), b.attach(remoteLease)
	spec := &b.c.spec
	spec.Owner.Namespace, spec.Owner.Interface = dockerstate.Namespace, "stellar0"
	spec.DefaultRoute, spec.OwnTable, spec.Connected, spec.Secondary = false, true, true, true
	b.c.run("sh", "-ec", "ip link set lo up; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter; echo 0 >/proc/sys/net/ipv4/icmp_ratemask")
	return b
}

func (b *connectedBed) addDockerInterface() {
	b.t.Helper()
	b.docker.Run(b.t, "sh", "-ec", fmt.Sprintf(`ip link add bridge type veth peer name eth0 netns %d; ip link set bridge up; ip link set lo up
		ip address add %s/24 dev bridge; ip address add %s/24 dev bridge; ip address add %s dev lo`, b.c.pid, dockerRouter, dockerNeighbour, publishedClient))
	b.c.run("sh", "-ec", fmt.Sprintf("ip link set eth0 up; ip address add %s/24 dev eth0; ip route add default via %s", connectedDocker, dockerRouter))
	b.c.spec.ConnectedAddr = netip.MustParseAddr(connectedDocker)
	mustPing(b.t, b.c, dockerNeighbour)
}

func (b *connectedBed) connect(interfaces ...*container) {
	b.t.Helper()
	for _, c := range interfaces {
		var err error
		if c.ep, _, err = b.n.Attach(b.t.Context(), c.spec); err != nil {
			b.t.Fatal(err)
		}
	}
}

// start gives the container its interfaces in the order of a container's start.
func (b *connectedBed) start() *connectedBed {
	b.t.Helper()
	b.connect(b.c)
	b.addDockerInterface()
	b.connect(b.c)
	return b
}

// mustAnswer checks by TCP and UDP that a call gets the wanted answer of serve. The UDP socket is connected, so it accepts
// only an answer from the address that it has called.
func mustAnswer(t *testing.T, in func(func() error) error, from, to, want string) {
	t.Helper()
	for _, network := range []string{"tcp4", "udp4"} {
		if got, err := call(in, network, from, to); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%s from %q to %s: %q, %v; want %q", network, from, to, got, err, want)
		}
	}
}

// TestConnectedServerAnswersAtBothAddresses checks each address that a server can bind against each kind of client.
func TestConnectedServerAnswersAtBothAddresses(t *testing.T) {
	t.Parallel()
	for name, fastPath := range map[string]bool{"nftables": false, "fast path": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newConnectedBed(t, func(c *Config) { c.FastPath = fastPath }).start()
			clients := []struct {
				in       func(func() error) error
				from, to string
			}{
				{b.docker.Do, dockerNeighbour, connectedDocker},
				{b.docker.Do, dockerRouter, connectedDocker}, // docker-proxy
				{b.docker.Do, publishedClient, connectedDocker},
				{b.remote.in, remoteLease, connectedLease},
				{b.host.Do, "192.0.2.1", connectedLease}, // outside the network, as a forwarded port's client is
				{b.c.in, connectedDocker, connectedDocker},
				{b.c.in, connectedDocker, connectedLease},
				{b.c.in, connectedLease, connectedDocker},
				{b.c.in, connectedLease, connectedLease},
			}
			for i, bound := range []string{connectedDocker, connectedLease, "0.0.0.0"} {
				port := fmt.Sprint(":", 7000+i)
				serve(t, b.c.in, bound, bound+port)
				for _, client := range clients {
					mustAnswer(t, client.in, client.from, client.to+port, bound+" "+client.from)
				}
			}
			for _, client := range clients {
				for _, network := range []string{"tcp4", "udp4"} {
					if _, err := call(client.in, network, client.from, client.to+":9"); !errors.Is(err, syscall.ECONNREFUSED) {
						t.Errorf("%s from %s to a closed port of %s: %v", network, client.from, client.to, err)
					}
				}
			}
		})
	}
}

// TestConnectedClientBindsEitherAddress checks that a client appears with the address that its server can answer.
func TestConnectedClientBindsEitherAddress(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t).start()
	serve(t, b.docker.Do, "neighbour", dockerNeighbour+":80")
	serve(t, b.docker.Do, "internet", publishedClient+":80")
	serve(t, b.remote.in, "remote", remoteLease+":80")
	for _, bound := range []string{"", connectedDocker, connectedLease} {
		mustAnswer(t, b.c.in, bound, publishedClient+":80", "internet "+connectedDocker)
		mustAnswer(t, b.c.in, bound, dockerNeighbour+":80", "neighbour "+connectedDocker)
		mustAnswer(t, b.c.in, bound, remoteLease+":80", "remote "+connectedLease)
	}
}

// TestConnectedServerBindsLate checks that a UDP client reaches a server with a socket that it has used before the
// server started, even before the agent knew Docker's address.
func TestConnectedServerBindsLate(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t)
	b.connect(b.c)
	b.addDockerInterface()
	var clients []net.Conn
	exchange := func(c net.Conn) error {
		_ = c.SetDeadline(time.Now().Add(wait.Timeout)) // The socket is open.
		_, writeErr := c.Write([]byte("?"))
		_, readErr := c.Read(make([]byte, 100))
		return errors.Join(writeErr, readErr)
	}
	callEarly := func(in func(func() error) error, to string) {
		var c net.Conn
		if err := in(func() (err error) { c, err = net.Dial("udp4", to); return err }); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := exchange(c); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("the closed port %s: %v", to, err)
		}
		clients = append(clients, c)
	}
	callEarly(b.docker.Do, connectedDocker+":7001")
	b.connect(b.c)
	for _, port := range []string{":7000", ":7001"} {
		callEarly(b.docker.Do, connectedDocker+port)
		callEarly(b.remote.in, connectedLease+port)
		callEarly(b.c.in, connectedDocker+port)
		callEarly(b.c.in, connectedLease+port)
	}
	serve(t, b.c.in, "first", connectedDocker+":7000")
	serve(t, b.c.in, "last", connectedLease+":7001")
	for _, c := range clients {
		if err := exchange(c); err != nil {
			t.Errorf("from %s to %s: %v", c.LocalAddr(), c.RemoteAddr(), err)
		}
	}
}

// TestConnectedKeepsContainerNAT checks that the container's own NAT rules come first, as those of Docker's DNS server.
func TestConnectedKeepsContainerNAT(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t).start()
	b.c.run("nft", `add table ip own
		add chain ip own out { type nat hook output priority -100; }
		add chain ip own in { type nat hook prerouting priority -100; }
		add rule ip own out tcp dport 80 redirect to :8080
		add rule ip own out ip daddr 127.0.0.11 meta l4proto { tcp, udp } th dport 53 dnat to 127.0.0.11:8053
		add rule ip own in meta l4proto { tcp, udp } th dport 81 redirect to :8080`)
	serve(t, b.c.in, "proxy", ":8080")
	serve(t, b.c.in, "resolver", "127.0.0.11:8053")
	if got, err := call(b.c.in, "tcp4", "", connectedDocker+":80"); !strings.HasPrefix(got, "proxy") {
		t.Errorf("the container's own redirection: %q, %v", got, err)
	}
	mustAnswer(t, b.docker.Do, dockerNeighbour, connectedDocker+":81", "proxy")
	for _, bound := range []string{"", connectedDocker, connectedLease} {
		mustAnswer(t, b.c.in, bound, "127.0.0.11:53", "resolver")
	}
}

// TestConnectedInterfacesComeLast checks the order of newer kernels, by index, and of older ones, by its low byte.
func TestConnectedInterfacesComeLast(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t)
	second := b.c.another("stellar1", "172.31.240.2")
	b.c.spec.Multihomed, second.spec.Multihomed, second.spec.Position = true, true, 1
	b.connect(b.c, second)
	b.addDockerInterface()
	// Docker 26 moves an interface with the host's index into the container. Later versions create it there.
	b.c.run("sh", "-ec", `ip link add eth1 index 100094 type veth peer name peer1; ip link add eth2 type veth peer name peer2
		ip address add 192.168.201.2/24 dev eth1; ip address add 192.168.202.2/24 dev eth2`)
	b.connect(b.c, second)
	var all []net.Interface
	if err := b.c.in(func() (err error) { all, err = net.Interfaces(); return err }); err != nil {
		t.Fatal(err)
	}
	isOurs := func(i net.Interface) bool { return strings.HasPrefix(i.Name, "stellar") }
	for _, ours := range all {
		for _, other := range all {
			sortsLater := ours.Index > other.Index && uint8(ours.Index) > uint8(other.Index)
			if isOurs(ours) && !isOurs(other) && !sortsLater {
				t.Errorf("%s has the index %d, and %s has %d", ours.Name, ours.Index, other.Name, other.Index)
			}
		}
	}

	// Each network's address leads only to the servers of that network.
	serve(t, b.c.in, "first", connectedLease+":80")
	serve(t, b.c.in, "second", "172.31.240.2:81")
	mustAnswer(t, b.docker.Do, dockerNeighbour, connectedDocker+":80", "first")
	mustAnswer(t, b.attach("172.31.240.3").in, "", "172.31.240.2:81", "second")
	if got, err := call(b.docker.Do, "tcp4", dockerNeighbour, connectedDocker+":81"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a server in another network: %q, %v", got, err)
	}
}

// TestConnectedAdoptsAndLeavesNothing begins with an interface that has a low index, as earlier releases created it.
func TestConnectedAdoptsAndLeavesNothing(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t)
	b.addDockerInterface()
	state := func() string {
		return b.c.run("sh", "-ec", "ip rule; ip -4 route show table all; nft list ruleset; grep -r . /proc/sys/net/ipv4/conf/eth0 /proc/sys/net/ipv4/conf/lo")
	}
	before := state()
	b.c.spec.Connected = false
	b.connect(b.c)
	serve(t, b.c.in, "last", connectedLease+":80")
	b.c.spec.Connected = true
	b.connect(b.c)
	mustAnswer(t, b.docker.Do, publishedClient, connectedDocker+":80", "last")

	if err := b.n.Detach(t.Context(), b.c.spec.Owner); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(before, state()); diff != "" {
		t.Errorf("the container after a detach (-before +after):\n%s", diff)
	}
}

// TestConnectedWithoutOptionalFeatures checks the tables for kernels without conntrack zones or the socket expression.
func TestConnectedWithoutOptionalFeatures(t *testing.T) {
	t.Parallel()
	b := newConnectedBed(t).start()
	serve(t, b.c.in, "first", connectedDocker+":80")
	serve(t, b.c.in, "last", connectedLease+":81")
	serve(t, b.remote.in, "remote", remoteLease+":80")
	ep, _ := b.n.table.get(b.c.spec.Owner)
	link := translation{ifname: "stellar0", index: ep.guest.index, lease: b.c.spec.Addr, docker: netip.PrefixFrom(b.c.spec.ConnectedAddr, 24)}.link()
	write := func(link noderules.ConnectedLink, absent string) {
		err := withTranslationTable(b.c.ns, link.Ifname, func(s *rules.Section) error { return syncTranslationTable(s, link) })
		if listed := b.c.run("nft", "list", "ruleset"); err != nil || strings.Contains(listed, absent) {
			t.Fatalf("the table without %q: %v\n%s", absent, err, listed)
		}
	}
	link.NoZones = true
	write(link, "ct zone")
	mustAnswer(t, b.remote.in, "", connectedLease+":80", "first")
	mustAnswer(t, b.docker.Do, dockerNeighbour, connectedDocker+":81", "last")

	link.NoSockets = true
	write(link, "socket ")
	mustAnswer(t, b.docker.Do, dockerNeighbour, connectedDocker+":80", "first")
	mustAnswer(t, b.c.in, connectedDocker, remoteLease+":80", "remote "+connectedLease)
}

// TestNoDNSRoute checks that a VPN with the rules of wg-quick gets the DNS server's address back, also from an
// interface that had the route before.
func TestNoDNSRoute(t *testing.T) {
	t.Parallel()
	for name, multihomed := range map[string]bool{"one network": false, "several networks": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newConnectedBed(t)
			b.addDockerInterface()
			b.c.run("sh", "-ec", `ip link add wg0 type veth peer name provider; ip link set wg0 up; ip link set provider up
				ip address add 10.66.7.8/32 dev wg0; ip route add default dev wg0 table 51820
				ip rule add not fwmark 51820 table 51820; ip rule add table main suppress_prefixlength 0`)
			b.c.spec.Multihomed = multihomed
			onlyDocker := []netip.Addr{dockerstate.EmbeddedResolver}
			for _, step := range []struct {
				nameservers []netip.Addr
				want        string
			}{{onlyDocker, "wg0"}, {nil, "stellar0"}, {onlyDocker, "wg0"}, {append(onlyDocker, b.n.cfg.Gateway), "stellar0"}} {
				b.c.spec.Nameservers = step.nameservers
				b.connect(b.c)
				b.c.leavesBy(step.want, b.gateway())
				mustPing(t, b.c, remoteLease)
			}
		})
	}
}
