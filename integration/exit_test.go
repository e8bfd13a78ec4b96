package integration

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestExitNeverLeaks proves promise C10 of docs/internals/reliability.md.
//
// It gives an exit to a connected network, a managed network and a labelled container. Their containers
// send packets by IPv4 and IPv6 throughout, while they are recreated and join a proxy's network, and while the tunnel,
// the server, the agent and its rules fail in turn. No packet may arrive from another address than the exit's.
func TestExitNeverLeaks(t *testing.T) {
	t.Parallel()
	b := newExitCluster(t, 1)
	wantOtherPaths := b.addOtherPaths()
	b.awaitHomeAddresses("before the command", b.routed...)
	wantOtherPaths("before the command")

	b.switchToExit()
	wantOtherPaths("with the exit")

	b.joinProxy()
	b.recreateProjects()
	wantOtherPaths("in the proxy's network")

	b.breakTunnel()
	b.stopAgents()
	b.recreateProjectsWithoutAgent()
	b.deleteLocks()
	b.rebootMachines()
	wantOtherPaths("after the failures")
	b.home.awaitNoFindings()
	b.server.awaitNoFindings()
	b.wantServerForwardsNothingElse()
	b.wantNoLeak("at the end")

	b.setExit("none")
	b.awaitHomeAddresses("after --exit none", b.routed...)
	wantOtherPaths("after --exit none")
	b.wantRecipientSees(homePublic, b.routed...)
	b.wantCleanupRemovesLocks()
}

// wantCleanupRemovesLocks removes Stellar from the home machine while the exit is set. The connected network is Docker's
// own, so its containers must reach the internet again.
func (b *exitCluster) wantCleanupRemovesLocks() {
	b.setExit(b.server.name)
	b.checked = b.counter.read()
	b.wantExit("the exit is set again")
	if err := b.home.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	const listLocks = "nft list tables | sed -n /stellar/p; for family in -4 -6; do ip $family rule | sed -n '/proto 147/p'; done"
	if locks := b.home.host.Run(b.t, "sh", "-ec", listLocks); !strings.Contains(locks, "table ") || !strings.Contains(locks, "lookup ") {
		b.t.Fatalf("want tables and routing rules before the cleanup, got:\n%s", locks)
	}
	b.home.host.Run(b.t, binary, "agent", "cleanup", "--yes", "--data-dir", filepath.Join(b.home.dir, "data"), "--run-dir", filepath.Join(b.home.dir, "run"))
	if left := b.home.host.Run(b.t, "sh", "-ec", listLocks); strings.TrimSpace(left) != "" {
		b.t.Errorf("the cleanup has left:\n%s", left)
	}
	connected := b.routed[0]
	b.awaitHomeAddresses("after the cleanup", connected)
}

// switchToExit sets the exit while connections are open. From the command's return on, each packet
// that bypasses the exit is a leak.
func (b *exitCluster) switchToExit() {
	byIPv4, byIPv6 := b.openConnections()
	if len(b.newLeaks()) == 0 {
		b.t.Fatal("the packets from the home's addresses are not counted as leaks")
	}
	b.setExit(b.server.name)
	b.checked = b.counter.read()

	for name, conn := range byIPv6 {
		if err := echoOn(conn); err == nil {
			b.t.Errorf("the earlier IPv6 connection of %s still works", name)
		}
	}
	for name, conn := range byIPv4 {
		b.home.eventually("the earlier connection of "+name+" ends", func() error {
			err := echoOn(conn)
			if err == nil {
				b.t.Fatalf("the earlier connection of %s still works", name)
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
			return nil
		})
	}
	b.wantRecipientSees(exitAddress, b.routed...)
	b.wantExit("after the command")
	for _, conn := range byIPv6 {
		_ = conn.Close() // An open socket would keep its container's namespace.
	}
	for _, conn := range byIPv4 {
		_ = conn.Close()
	}
}

// echoPort is the recipient's port for connections that stay open.
const echoPort = 9098

// openConnections opens TCP connections from each routed sender to the recipient, and returns them by the sender's name.
func (b *exitCluster) openConnections() (byIPv4, byIPv6 map[string]net.Conn) {
	b.serveEcho()
	byIPv4, byIPv6 = map[string]net.Conn{}, map[string]net.Conn{}
	for _, s := range b.routed {
		byIPv4[s.name] = b.openConnection(s, recipientAddress)
		if s.ipv6 {
			byIPv6[s.name] = b.openConnection(s, recipientIPv6)
		}
	}
	return byIPv4, byIPv6
}

func (b *exitCluster) openConnection(s sender, address string) (conn net.Conn) {
	b.enter(s, func(ns *testx.NetNS) {
		wait.Until(b.t, s.name+" connects to "+address, func() (err error) {
			conn, err = visitor{host: ns}.dial("tcp", net.JoinHostPort(address, strconv.Itoa(echoPort)))
			return err
		})
	})
	wait.Until(b.t, s.name+" gets an echo from "+address, func() error { return echoOn(conn) })
	return conn
}

func (b *exitCluster) serveEcho() {
	var listener net.Listener
	err := b.recipient.Do(func() (err error) {
		// The home's host would answer a keep-alive probe of an ended connection with a reset.
		config := net.ListenConfig{KeepAlive: -1}
		listener, err = config.Listen(context.Background(), "tcp", fmt.Sprint(":", echoPort))
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = listener.Close() }) // Nothing was written.
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(b.t.Context(), func() { _ = conn.Close() })
			go func() { _, _ = io.Copy(conn, conn) }() // The client reports a missing echo.
		}
	}()
}

// echoOn sends a new text on the connection, and reads until its echo arrives, for at most a second.
func echoOn(conn net.Conn) error {
	text := unique("echo") + "\n"
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, text); err != nil {
		return err
	}
	for lines := bufio.NewReader(conn); ; {
		if line, err := lines.ReadString('\n'); err != nil || line == text {
			return err
		}
	}
}

// wantRecipientSees waits until the senders get answers from the recipient, which must see the address. The request by
// UDP and the answer by TCP exceed the tunnel's MTU.
func (b *exitCluster) wantRecipientSees(address string, senders ...sender) {
	b.t.Helper()
	for _, s := range senders {
		b.enter(s, func(ns *testx.NetNS) { visitor{b.t, ns, address}.getsByBoth(recipientAddress+":7000", "recipient") })
	}
}

// getsByBoth is gets by TCP and by UDP, for a responder's port 7000.
func (c visitor) getsByBoth(to, responder string) {
	c.t.Helper()
	c.gets("tcp", to, responder+" 7000")
	c.gets("udp", to, responder+" 7000")
}

// addOtherPaths gives each routed sender a forwarded port, and a grant to a peer on the server. The returned
// function checks all paths that an exit must not change.
func (b *exitCluster) addOtherPaths() (check func(step string)) {
	b.server.cli("network", "create", "peers")
	b.server.respond("peer", "network", "peers")
	peer := b.server.await("peer", "attached").Address
	for _, s := range b.routed {
		b.server.cli("network", "allow", s.network, "peers")
		b.server.forward(strconv.Itoa(s.published), s.name+":7000")
		b.server.forward(strconv.Itoa(s.published)+"/udp", s.name+":7000")
	}
	return func(step string) {
		b.t.Logf("%s: checking the other paths", step)
		b.awaitHomeAddresses(step, b.others...)
		b.wantRecipientSees(homePublic, b.others...)
		for _, s := range slices.Concat(b.routed, b.others) {
			b.wantPublished(s)
		}
		for _, s := range b.routed {
			b.client.getsByBoth(fmt.Sprint(exitAddress, ":", s.published), s.name)
			b.enter(s, func(ns *testx.NetNS) { b.wantLANAndPeer(s, ns, peer) })
		}
	}
}

// wantPublished checks a sender's published port from the LAN and from the internet.
func (b *exitCluster) wantPublished(s sender) {
	b.device.getsByBoth(fmt.Sprint(homeLAN, ":", s.published), s.name)
	b.client.getsByBoth(fmt.Sprint(homePublic, ":", s.published), s.name)
	if s.ipv6 {
		visitor{b.t, b.client.host, "[2001:db8:78::1]"}.gets("tcp", fmt.Sprint("[", homeIPv6, "]:", s.published), s.name+" 7000")
	}
}

// wantLANAndPeer checks that a sender reaches the LAN's device and the peer on the server.
func (b *exitCluster) wantLANAndPeer(s sender, ns *testx.NetNS, peer string) {
	visitor{b.t, ns, homeLAN}.getsByBoth(b.device.address+":7000", "device")
	addresses := []string{peer}
	if s.ipv6 {
		visitor{b.t, ns, "[" + homeIPv6 + "]"}.gets("tcp", "[2001:db8:10:1::50]:7000", "device 7000")
		addresses = append(addresses, mappedAddr(peer))
	}
	for _, address := range addresses {
		b.home.eventually(s.name+" reaches the peer at "+address, func() error {
			answer, err := visitor{host: ns}.ask("tcp", net.JoinHostPort(address, "7000"))
			if err == nil && !strings.HasPrefix(answer, "peer ") {
				return fmt.Errorf("the answer is %q", strings.TrimSpace(answer))
			}
			return err
		})
	}
}
