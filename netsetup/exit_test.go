package netsetup

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestExit checks which traffic uses the exit, and that all other traffic works as before.
func TestExit(t *testing.T) {
	t.Parallel()
	for name, newHost := range map[string]func(testx.TB) *testx.NetNS{"privileged": testx.NewNetNS, "user namespace": testx.NewUnprivilegedNetNS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newExitBed(t, newHost)
			mail, other, labelled := e.dockerContainer(mailBridge), e.dockerContainer(otherBridge), e.home.attach("172.16.0.2")
			serve(t, mail.Do, "mail", ":80")
			serve(t, e.router.Do, "router", "192.168.1.1:80")
			serve(t, e.server.attach("172.16.4.2").in, "peer", ":80")
			e.router.Run(t, "nft", "flush chain ip home in; table ip home { chain ports { type nat hook prerouting priority -100; iifname wan tcp dport 8001 dnat to 192.168.1.2; }; }")
			e.apply(exitSpec())

			e.expect("the connected container", mail.Do, remoteAddress+":80", "remote "+exitAddress)
			e.expect("the labelled container", labelled.in, remoteAddress+":80", "remote "+exitAddress)
			e.expect("another network", other.Do, remoteAddress+":80", "remote "+homeAddress)
			e.expect("the connected container", mail.Do, "192.168.1.1:80", "router 192.168.1.2")
			e.expect("the labelled container", labelled.in, "172.16.4.2:80", "peer 172.16.0.2")
			e.expect("the internet", e.remote.Do, homeAddress+":8001", "mail "+remoteAddress, "tcp4")

			// The internet host ignores ICMP errors, so only the clamped MSS lets its large segments through.
			e.remote.Run(t, "nft", "table ip deaf { chain in { type filter hook input priority 0; ip protocol icmp drop; }; }")
			client, server := e.connect(mail.Do)
			go func() { _, _ = server.Write(make([]byte, 1<<20)) }() // The reader reports a failure.
			if _, err := io.ReadFull(client, make([]byte, 1<<20)); err != nil {
				t.Errorf("download through the exit: %v", err)
			}
		})
	}
}

// TestExitKeepsLocalIPv6 reaches the LAN by IPv6 through a rule that uses the fib expression, as Stellar's own table and
// firewalld do.
func TestExitKeepsLocalIPv6(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	mail, spec := e.dockerContainer(mailBridge), exitSpec()
	spec.Routed.Prefixes = append(spec.Routed.Prefixes, netip.MustParsePrefix("fd09:1::/64"))
	e.router.Run(t, "ip", "route", "add", "fd09:1::/64", "via", "2001:db8:1::2")
	e.home.host.Run(t, "nft", "table ip6 routable { chain in { type filter hook prerouting priority 0; ip6 daddr 2001:db8:1::1 fib daddr oif missing drop; }; }")
	serveFamily(t, e.router.Do, "6", "router", "[2001:db8:1::1]:80")
	e.apply(spec)
	e.expect("the container", mail.Do, "[2001:db8:1::1]:80", "router fd09:1::2", "tcp6", "udp6")
}

// connect opens a TCP connection to the internet host, and returns both ends.
func (e *exitBed) connect(in func(func() error) error) (client, server net.Conn) {
	e.t.Helper()
	var listener net.Listener
	if err := e.remote.Do(func() (err error) { listener, err = net.Listen("tcp4", remoteAddress+":0"); return err }); err != nil {
		e.t.Fatal(err)
	}
	defer listener.Close()
	err := in(func() (err error) {
		client, err = net.DialTimeout("tcp4", listener.Addr().String(), wait.Timeout)
		return err
	})
	if err == nil {
		server, err = listener.Accept()
	}
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	if err := client.SetDeadline(time.Now().Add(4 * wait.Timeout)); err != nil {
		e.t.Fatal(err)
	}
	return client, server
}

// TestExitFailsClosed breaks one part at a time while nothing repairs it, and counts the packets at the home's router.
func TestExitFailsClosed(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	mail, labelled := e.dockerContainer(mailBridge), e.home.attach("172.16.0.2")
	e.leaks()
	for _, address := range []string{remoteAddress, remoteAddress6} {
		wait.Until(t, "without an exit, the router sees a datagram to "+address, func() error {
			sendDatagram(mail.Do, address)
			if e.leaks() == "0" {
				return errors.New("no packet")
			}
			return nil
		})
	}
	e.apply(exitSpec())
	const deleteTables = "nft delete table ip stellar-exit; nft delete table ip6 stellar-exit"
	const deleteRules = "while ip rule del priority 32763; do :; done; while ip -6 rule del priority 32763; do :; done"
	for _, tt := range []struct{ name, damage string }{
		{"nothing is broken", "true"},
		{"the nftables tables are deleted", deleteTables},
		{"the routing rules are deleted", deleteRules},
		{"the routing rules and IPv6's rejections are deleted", deleteRules + "; nft flush chain ip6 stellar-exit prerouting"},
		{"the routing tables are flushed", "ip route flush table 1470016; ip -6 route flush table 1470017"},
		{"a VPN's rule comes first", "ip rule add priority 100 lookup main; ip -6 rule add priority 100 lookup main"},
		{"the tunnel is down and the nftables tables are deleted", "ip link set stellar-wg down; " + deleteTables},
	} {
		e.leaks()
		e.home.host.Run(t, "sh", "-ec", tt.damage)
		sendDatagram(mail.Do, remoteAddress)
		sendDatagram(mail.Do, remoteAddress6)
		sendDatagram(labelled.in, remoteAddress)
		if count := e.leaks(); count != "0" {
			t.Errorf("%s: %s packets have left the home", tt.name, count)
		}
		e.home.host.Run(t, "ip", "link", "set", exitTunnel, "up")
		e.applyLocks(exitSpec())
		e.expect("after the repair ("+tt.name+"), the container", mail.Do, remoteAddress+":80", "remote "+exitAddress)
	}

	recreated := e.dockerContainer("br-00000000000f")
	sendDatagram(recreated.Do, remoteAddress)
	sendDatagram(recreated.Do, remoteAddress6)
	blocked := exitSpec()
	blocked.Routed, blocked.Blocked = exitroute.Sources{}, blocked.Routed
	e.applyLocks(blocked)
	if _, err := call(mail.Do, "tcp4", "", remoteAddress+":80"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a blocked network's connection fails with %v, want a refusal", err)
	}
	if count := e.leaks(); count != "0" {
		t.Errorf("%s packets of an unseen bridge or a blocked network have left the home", count)
	}
}

// TestExitHidesICMPErrors sends a reply that expires at the home, as a traceroute of the internet host would.
func TestExitHidesICMPErrors(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	mail := e.dockerContainer(mailBridge)
	e.apply(exitSpec())
	e.expect("the container", mail.Do, remoteAddress+":80", "remote "+exitAddress)
	e.home.host.Run(t, "nft", "table ip errors { chain out { type filter hook output priority -10; icmp type time-exceeded counter; }; }")
	e.remote.Run(t, "sysctl", "-qw", "net.ipv4.ip_default_ttl=3")
	e.leaks()
	wait.Until(t, "a reply expires at the home", func() error {
		_, _ = callClosed(mail.Do, "udp4", "", remoteAddress+":80") // The reply cannot arrive.
		if strings.Contains(e.home.host.Run(t, "nft", "list table ip errors"), "packets 0 ") {
			return errors.New("no ICMP error")
		}
		return nil
	})
	if count := e.leaks(); count != "0" {
		t.Errorf("%s ICMP errors have left the home", count)
	}
}

// TestExitEndsOpenConnections sets and removes the exit while a container has a TCP connection and a UDP flow.
func TestExitEndsOpenConnections(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	mail := e.dockerContainer(mailBridge)
	flow, remote := listenUDP(t, mail.Do, 5000), netip.MustParseAddrPort(remoteAddress+":80")
	expectFlowFrom := func(address string) {
		t.Helper()
		wait.Until(t, "the UDP flow comes from "+address, func() error {
			answer := make([]byte, 100)
			_, sendErr := flow.WriteToUDPAddrPort([]byte("?"), remote)
			deadlineErr := flow.SetReadDeadline(time.Now().Add(time.Second))
			n, err := flow.Read(answer)
			if got := string(answer[:n]); err == nil && got != "remote "+address {
				err = fmt.Errorf("the answer is %q", got)
			}
			return errors.Join(sendErr, deadlineErr, err)
		})
	}
	expectFlowFrom(homeAddress)
	for _, step := range []struct {
		spec    exitroute.Spec
		address string
	}{{exitSpec(), exitAddress}, {exitroute.Spec{}, homeAddress}} {
		client, _ := e.connect(mail.Do)
		e.apply(step.spec)
		_, err := client.Write([]byte("?"))
		if err == nil {
			_, err = client.Read(make([]byte, 1))
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after the change to %s, the open connection has the error %v, want a reset", step.address, err)
		}
		expectFlowFrom(step.address)
	}
}

// TestExitEndsDownloads sets the exit while a container only reads from its connection.
func TestExitEndsDownloads(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	e.home.host.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=2") // A strict filter drops the server's data.
	client, server := e.connect(e.dockerContainer(mailBridge).Do)
	if err := client.(*net.TCPConn).SetKeepAlive(false); err != nil {
		t.Fatal(err)
	}
	e.apply(exitSpec())
	if _, err := server.Write([]byte("data")); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the download has the error %v, want a reset", err)
	}
}

// TestExitNodeForwardsOnlyToTheInternet lets the home send all destinations into the tunnel.
func TestExitNodeForwardsOnlyToTheInternet(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	mail, labelled := e.dockerContainer(mailBridge), e.home.attach("172.16.0.2")
	const neighbour = "10.200.0.1" // A machine in the private network of the server's provider.
	e.server.lan.Outside.Run(t, "ip", "address", "add", neighbour, "dev", "lo")
	serve(t, e.server.lan.Outside.Do, "neighbour", neighbour+":80")
	serve(t, e.server.host.Do, "server", exitAddress+":80")
	e.server.publishes("172.16.4.2", ":80", tcp(8080, 80), udp(8080, 80))
	e.expect("the server", e.server.host.Do, neighbour+":80", "neighbour "+exitAddress)
	spec := exitSpec()
	spec.Routed.Prefixes, spec.Local = nil, []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}
	e.apply(spec)
	e.expect("the container", mail.Do, remoteAddress+":80", "remote "+exitAddress)
	for _, to := range []string{neighbour + ":80", exitAddress + ":80", exitAddress + ":8080", "172.16.4.2:80"} {
		e.expectClosed("the container", mail.Do, to)
	}

	e.remote.Run(t, "nft", "table ip watch { chain in { type filter hook prerouting priority 0; udp dport 9 counter; }; }")
	e.server.host.Run(t, "iptables", "-P", "FORWARD", "ACCEPT")
	e.home.host.Run(t, "ip", "rule", "add", "from", "172.16.0.2", "lookup", fmt.Sprint(exitroute.Table))
	sendDatagram(labelled.in, remoteAddress)
	e.expect("the container", mail.Do, remoteAddress+":80", "remote "+exitAddress)
	if seen := e.remote.Run(t, "nft", "list table ip watch"); !strings.Contains(seen, "packets 0 ") {
		t.Errorf("the server forwards for a network without an exit: %s", seen)
	}

	e.setRole(e.server, portforward.Spec{})
	e.expectClosed("a former client's container", mail.Do, remoteAddress+":80")
}

// TestExitIsIdempotentAndRemovable also checks that the node's other routing rules and the exit's leave each other alone.
func TestExitIsIdempotentAndRemovable(t *testing.T) {
	t.Parallel()
	e := newExitBed(t, testx.NewNetNS)
	describe := func() string {
		return e.home.host.Run(t, "sh", "-c", "ip rule; ip -6 rule; nft list tables; sysctl net.ipv4.conf.eth0.src_valid_mark; "+
			"(ip route show table all; ip -6 route show table all) | grep 'table 14700' || true")
	}
	before := describe()
	e.apply(exitSpec())
	locked := describe()
	e.home.ensure()
	if now := describe(); now != locked {
		t.Errorf("Ensure has changed\n%s\nto\n%s", locked, now)
	}
	restarted := exitlock.New(e.home.host.FD)
	defer restarted.Close()
	e.lock = restarted
	e.applyLocks(exitSpec())
	if now := describe(); now != locked {
		t.Errorf("a second process has changed\n%s\nto\n%s", locked, now)
	}
	e.setRole(e.home, portforward.Spec{})
	wait.Until(t, "the locks are removed", func() error { return exitlock.Remove(e.home.host.FD) })
	if now := describe(); now != before {
		t.Errorf("the host had\n%s\nand now has\n%s", before, now)
	}
}
