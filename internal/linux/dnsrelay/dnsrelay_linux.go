// Package dnsrelay redirects a container's DNS queries from Docker's DNS server to a relay socket in the container's
// network namespace. The redirection lasts only while the relay sends heartbeats. If the relay dies, freezes or is
// removed, Docker's server answers the queries again.
//
// The package installs these nftables rules in the namespace:
//
//	table ip stellar-dns {
//	    set alive { type ipv4_addr; timeout 1s }
//	    chain output { type filter hook output priority -300;
//	        ip daddr 127.0.0.11 udp sport 147 udp dport 147 update @alive { ip daddr } drop
//	        ip daddr @alive udp sport != 147 udp dport 53 udp dport set 147 }
//	    chain input { type filter hook input priority 300;
//	        ip saddr 127.0.0.11 udp sport 147 udp sport set 53 } }
//
// The rules rewrite each packet statelessly. With plain NAT, a client that reuses one socket, such as nginx, could
// never switch servers. If the kernel rejects stateless rewriting, byNAT achieves the same effect with a conntrack
// zone.
//
// TCP uses equivalent rules with the set alive-tcp. Only heartbeats from TCPSource refresh that set. TCP queries
// therefore go to Docker until the relay serves the sockets from OpenTCP.
//
// Docker provides no DNS server on its default bridge. A container there queries Stellar's server directly, and falls
// back to another server when the heartbeats stop; see Failover.
package dnsrelay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/rules"
)

const (
	// Port is the port on which the relay listens. No other program uses this port, and it is below the kernel's
	// ephemeral port range.
	Port = 147
	// Timeout is how long queries stay redirected after a heartbeat. It is more than twice HeartbeatInterval, so one
	// missed heartbeat does no harm.
	Timeout, HeartbeatInterval = 950 * time.Millisecond, 450 * time.Millisecond

	dnsPort = 53
)

// Resolver is Docker's DNS server.
var Resolver = netip.AddrPortFrom(address, dnsPort)

var address = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// Failover describes a fallback DNS server. When the heartbeats stop, queries addressed to From are redirected to To.
type Failover struct{ From, To netip.Addr }

// Open redirects a container's DNS queries to a new UDP socket, and returns that socket. It creates both the socket and
// the necessary nftables rules in the container's network namespace. The socket listens on all addresses of the
// loopback interface, and on no other interface.
//
// Pass a non-zero f for a container that queries Stellar's server directly. Open then installs rules that switch to a
// fallback server when the heartbeats stop. No queries are redirected to the socket, which serves only to send
// heartbeats.
func Open(ctx context.Context, namespace *os.File, f Failover) (socket *net.UDPConn, err error) {
	if err := WriteRules(namespace, f); err != nil {
		return nil, err
	}
	onLoopback := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "lo") })
		return errors.Join(controlErr, err)
	}}
	err = nsx.Do(netns.NsHandle(namespace.Fd()), func() error {
		c, err := onLoopback.ListenPacket(ctx, "udp4", fmt.Sprint(":", Port))
		socket, _ = c.(*net.UDPConn)
		return err
	})
	return socket, err
}

// WriteRules installs the nftables table in a container's network namespace. It does nothing if all rules are already
// present. When it replaces an earlier release's table, the most recent heartbeat remains valid.
func WriteRules(namespace *os.File, f Failover) error {
	keeper := rules.New(int(namespace.Fd()))
	defer func() { go keeper.Close() }() // after a commit, closing the socket waits some 20 ms for the kernel
	section := keeper.Section(Table, func() {}, rules.IPv4)
	section.UpdateInPlace() // The sets stay, and so do the heartbeats in them.
	var table []rules.Table
	if f.To.IsValid() {
		table = f.table()
	} else {
		table = diversionFor(keeper).table()
	}
	if err := section.Install(table); err != nil {
		return fmt.Errorf("nftables table %s: %w", Table, err)
	}
	return nil
}

// RemoveRules deletes the nftables table from a container's network namespace, in three steps:
//  1. It stops redirecting new queries.
//  2. It calls drain. During that call, answers to pending queries still reach their clients.
//  3. It deletes the table.
func RemoveRules(namespace *os.File, drain func()) error {
	keeper := rules.New(int(namespace.Fd()))
	defer keeper.Close()
	section := keeper.Section(Table, func() {}, rules.IPv4)
	err := section.Sync(diversionFor(keeper).answersOnly(), nil)
	drain()
	if err := errors.Join(err, section.Remove()); err != nil {
		return fmt.Errorf("nftables table %s: %w", Table, err)
	}
	return nil
}
