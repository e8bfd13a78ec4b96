package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// The tests here make the links that Docker would. TestReachabilityMatrix in package integration has the real one.

var (
	mesh       = NetworkSpec{Name: "mesh", Prefix: netip.MustParsePrefix("172.31.192.0/20"), Subnet: netip.MustParsePrefix("172.31.192.0/24"), NoGuests: true}
	meshBridge = dockerstate.BridgeName("mesh")
)

// onBridge returns a container with the lease and a link to the bridge, which is not attached yet.
func (b *bed) onBridge(lease, own string) *container {
	b.t.Helper()
	c := b.container(lease)
	c.spec.Owner.Interface = meshBridge
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf("ip link add veth%[1]d type veth peer name eth0 netns %[1]d; ip link set veth%[1]d master %[2]s up", c.pid, meshBridge))
	gateway := netip.MustParseAddr(own).As4()
	gateway[3] = 128
	c.run("sh", "-ec", "ip address add "+own+"/20 dev eth0; ip link set eth0 up; ip route add default via "+netip.AddrFrom4(gateway).String())
	return c
}

// TestDockerBridge: a container on Docker's bridge is reached at both its addresses, sends under its lease, and keeps both
// through a saved ruleset and a new process. Cleanup leaves Docker's links.
func TestDockerBridge(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 172.31.192.128/20 dev %[1]s; ip link set %[1]s up; sysctl -qw net.ipv4.ip_forward=1", meshBridge))
		b.setNetworks([]NetworkSpec{mesh})
		if got, err := b.n.DockerNetwork(t.Context(), "mesh"); got != "mesh" || err != nil {
			t.Fatalf("the bridge is a part of %q: %v", got, err)
		}
		bridged, labelled, other := b.onBridge("172.31.192.2", "172.31.192.129"), b.attach("172.31.192.3"), b.attach("172.16.0.2")
		if ep, _, err := b.n.Attach(t.Context(), bridged.spec); err != nil || ep.DockerAddr.String() != "172.31.192.129" {
			t.Fatalf("%+v: %v", ep, err)
		}
		serve(t, bridged.in, "bridged", ":80")
		serve(t, labelled.in, "labelled", ":80")
		works := func(when string) {
			t.Helper()
			for _, tt := range []struct {
				from     *container
				to, want string
			}{
				{labelled, "172.31.192.2:80", "bridged 172.31.192.3"}, {labelled, "172.31.192.129:80", "bridged 172.31.192.3"}, {bridged, "172.31.192.3:80", "labelled 172.31.192.2"},
			} {
				wait.Until(t, when+": "+tt.to, func() error {
					if got, err := call(tt.from.in, "tcp4", "", tt.to); got != tt.want {
						return errors.Join(err, fmt.Errorf("got %q, want %q", got, tt.want))
					}
					return nil
				})
			}
			for _, to := range []string{"172.31.192.2:80", "172.31.192.129:80"} {
				if got, err := callClosed(other.in, "tcp4", "", to); err == nil {
					t.Errorf("%s: another network reaches %s: %s", when, to, got)
				}
			}
		}
		works("attached")
		if err := nftsave.RoundTrip(t, b.host); err != nil {
			t.Error(err)
		}
		next := b.nextProcess().ensure()
		works("before the next process knows the networks")
		next.setNetworks([]NetworkSpec{mesh})
		works("in the next process")

		bridged.run("ip", "address", "add", "172.31.193.129/20", "dev", "eth0")
		if got, err := callClosed(bridged.in, "udp4", "172.31.193.129", "172.31.192.3:80"); err == nil {
			t.Errorf("the address of another node's container passes: %s", got)
		}
		if err := next.n.Cleanup(t.Context()); err != nil {
			t.Fatal(err)
		}
		left := b.host.Run(t, "sh", "-c", "ip -d link; ip route; nft list tables")
		if strings.Contains(left, "stellar") || !strings.Contains(left, "veth"+strconv.Itoa(bridged.pid)) {
			t.Errorf("after Cleanup:\n%s", left)
		}
	})
}

// TestDockerBridgeOwnLease: a container reaches itself at its lease, also if it listens only at Docker's address.
func TestDockerBridgeOwnLease(t *testing.T) {
	t.Parallel()
	for _, bridged := range []string{"0", "1"} {
		t.Run("br_netfilter="+bridged, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, routedMode).ensure()
			setBridgeNetfilter(t, b.host, bridged)
			b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 172.31.192.128/20 dev %[1]s; ip link set %[1]s up; sysctl -qw net.ipv4.ip_forward=1", meshBridge))
			b.setNetworks([]NetworkSpec{mesh})
			if _, err := b.n.DockerNetwork(t.Context(), "mesh"); err != nil {
				t.Fatal(err)
			}
			c := b.onBridge("172.31.192.2", "172.31.192.129")
			if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
				t.Fatal(err)
			}
			serve(t, c.in, "self", "172.31.192.129:80")
			for _, network := range []string{"tcp4", "udp4"} {
				if got, err := call(c.in, network, "", "172.31.192.2:80"); got != "self 172.31.192.2" {
					t.Errorf("%s: got %q: %v", network, got, err)
				}
			}
		})
	}
}

// TestDockerBridgeReplies: a container has its default route on a bridge, and a link in staging with a route for a grant.
// Replies from the bridge's address keep to the bridge, because the host would drop them on the other link.
func TestDockerBridgeReplies(t *testing.T) {
	t.Parallel()
	b := newBed(t, routedMode).ensure()
	b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 172.31.192.128/20 dev %[1]s; ip link set %[1]s up", meshBridge))
	b.setNetworks([]NetworkSpec{mesh, staging}, Grant{From: staging.Prefix, To: mesh.Prefix})
	if _, err := b.n.DockerNetwork(t.Context(), "mesh"); err != nil {
		t.Fatal(err)
	}
	c := b.onBridge("172.31.192.2", "172.31.192.129")
	c.run("sh", "-ec", fmt.Sprintf(`ip link add eth1 type veth peer name other; ip link set other up; ip link set eth1 up
		ip address add 172.31.240.2/24 dev eth1; ip route add 172.16.0.0/12 dev eth1 table %[1]d; ip rule add pref %[2]d lookup %[1]d`, dockerRouteTable, dockerRouteRules[1].Priority))
	for _, tt := range []struct {
		multihomed bool
		link       string
	}{{true, "eth0"}, {false, "eth1"}} {
		c.spec.Multihomed = tt.multihomed
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatal(err)
		}
		for _, peer := range []string{"172.16.4.0", "172.31.240.66"} { // another node's host, and a container in staging
			reply, first := c.run("ip", "route", "get", peer, "from", "172.31.192.129"), c.run("ip", "route", "get", peer)
			if !strings.Contains(reply, " dev "+tt.link) || !strings.Contains(first, " dev eth1") {
				t.Errorf("multihomed %t: a reply takes %s, and a new connection %s", tt.multihomed, reply, first)
			}
		}
	}
}

// TestRedirectDNS: the gateway's port 53 leads to the server's own port, else to an earlier release's, and never to a
// program that listens at all addresses.
func TestRedirectDNS(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		listeners map[string]string
		want      string // "": no answer
	}{
		"beside another program": {map[string]string{"own": "172.16.0.1:147", "other": "0.0.0.0:53"}, "own"},
		"an earlier release":     {map[string]string{"earlier": "172.16.0.1:53"}, "earlier"},
		"another program alone":  {map[string]string{"other": "0.0.0.0:53"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, func(c *Config) { c.DNS = true }).ensure()
			if port, err := b.n.RedirectDNS(); port != 147 || err != nil {
				t.Fatal(port, err)
			}
			for who, at := range tt.listeners {
				serve(t, b.host.Do, who, at)
			}
			c := b.attach("172.16.0.2")
			for _, network := range []string{"udp4", "tcp4"} {
				ask := map[bool]func(func(func() error) error, string, string, string) (string, error){true: callClosed, false: call}[tt.want == ""]
				if got, err := ask(c.in, network, "", "172.16.0.1:53"); strings.TrimSuffix(got, " 172.16.0.2") != tt.want {
					t.Errorf("%s: got %q, want %q: %v", network, got, tt.want, err)
				}
				if got, err := callClosed(c.in, network, "", "172.16.0.1:147"); err == nil {
					t.Errorf("%s: the server's own port answers %q", network, got)
				}
			}
		})
	}
}

// TestRedirectDNSWhileReplaced: no query is lost while the table is replaced, as at each start of the agent.
func TestRedirectDNSWhileReplaced(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.DNS = true }).ensure()
	replace := func() error {
		_, err := b.network().RedirectDNS()
		return err
	}
	var client net.Conn
	serve(t, b.host.Do, "own", "172.16.0.1:147")
	dial := func() (err error) { client, err = net.Dial("udp4", "172.16.0.1:53"); return err }
	if err := errors.Join(b.attach("172.16.0.2").in(dial), replace()); err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	var writer sync.WaitGroup
	var done atomic.Bool
	defer writer.Wait()
	writer.Go(func() {
		defer done.Store(true)
		for range 50 {
			if err := replace(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for query, answer := 1, make([]byte, 100); !done.Load(); query++ {
		_, writeErr := client.Write([]byte("?"))
		_ = client.SetReadDeadline(time.Now().Add(wait.Timeout))
		if _, err := client.Read(answer); err != nil || writeErr != nil {
			t.Fatalf("query %d: %v", query, errors.Join(writeErr, err))
		}
	}
}

// TestExceptionBeforeDocker: the exception for the bridges precedes Docker's isolation, with or without DOCKER-USER.
func TestExceptionBeforeDocker(t *testing.T) {
	t.Parallel()
	const chains = "-P FORWARD ACCEPT\n-N DOCKER-USER\n-N DOCKER-ISOLATION-STAGE-1\n"
	const isolation, own = "-A FORWARD -j DOCKER-ISOLATION-STAGE-1\n", "-A FORWARD -m comment --comment stellar -j STELLAR-DOCKER\n"
	for listed, want := range map[string]string{
		"-A FORWARD -j DOCKER-USER\n" + isolation: "-A DOCKER-USER " + jumpTo(dockerChain),
		isolation:       "-I FORWARD 1 " + jumpTo(dockerChain),
		isolation + own: "-I FORWARD 1 " + jumpTo(dockerChain),
	} {
		if got := planForward(parseRuleset(chains+listed), exception{Docker: []string{"-j ACCEPT"}}, false); !strings.Contains(got, want+"\n") {
			t.Errorf("for\n%sgot\n%swant %s", listed, got, want)
		}
	}
}

// TestExceptionBehindReturn: if DOCKER-USER can return early, each exception gets a second jump in FORWARD, behind the user's rules.
func TestExceptionBehindReturn(t *testing.T) {
	t.Parallel()
	const (
		chains = "-P FORWARD DROP|-N DOCKER-FORWARD|-N own|-N STELLAR|-A STELLAR -j ACCEPT|-N STELLAR-DOCKER|-A STELLAR-DOCKER -j ACCEPT|"
		jumps  = "-A DOCKER-USER JUMP|-A DOCKER-USER BRIDGES|"
		early  = "-A DOCKER-USER -s 10.0.0.0/8 -j RETURN|" + jumps
		docker = "-A FORWARD -j DOCKER-USER|-A FORWARD -j DOCKER-FORWARD|"
		placed = "-A FORWARD -j DOCKER-USER|-A FORWARD BRIDGES|-A FORWARD -j DOCKER-FORWARD|-A FORWARD JUMP"
	)
	expand := strings.NewReplacer("JUMP", jumpTo(forwardChain), "BRIDGES", jumpTo(dockerChain), "|", "\n").Replace
	for _, tt := range []struct{ name, rules, want string }{
		{"return", early + docker + "-A FORWARD -s 10.0.0.9/32 -j DROP", "-A FORWARD JUMP|-I FORWARD 2 BRIDGES"},
		{"goto", "-A DOCKER-USER -i eth0 -g own|" + jumps + docker, "-A FORWARD JUMP|-I FORWARD 2 BRIDGES"},
		{"done", early + placed, ""},
		{"no early return any more", jumps + placed, "-D FORWARD JUMP|-D FORWARD BRIDGES"},
		{"dockerd has restarted", early + docker + "-A FORWARD BRIDGES|-A FORWARD JUMP", "-D FORWARD BRIDGES|-I FORWARD 2 BRIDGES"},
		{"ahead of the user's rules", early + "-A FORWARD JUMP|-A FORWARD BRIDGES|" + docker, "-D FORWARD JUMP|-A FORWARD JUMP|-D FORWARD BRIDGES|-I FORWARD 2 BRIDGES"},
	} {
		got := planForward(parseRuleset(expand(chains+tt.rules)), exception{Forward: []string{"-j ACCEPT"}, Docker: []string{"-j ACCEPT"}}, false)
		got = strings.TrimSuffix(strings.TrimPrefix(got, "*filter\n"), "\nCOMMIT\n")
		if got != expand(tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, expand(tt.want))
		}
	}
}

// TestManagedBridgePrefix: the rules recognise the bridges that Stellar has Docker create.
func TestManagedBridgePrefix(t *testing.T) {
	if name := dockerstate.BridgeName("web"); !strings.HasPrefix(name, noderules.ManagedBridgePrefix) {
		t.Errorf("the rules do not match the bridge %s", name)
	}
}
