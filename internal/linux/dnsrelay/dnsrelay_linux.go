// Package dnsrelay diverts a container's queries for Docker's DNS server to a socket in the container's network
// namespace, for as long as the socket's holder sends heartbeats. Without them the rules do nothing, so a holder that
// is dead, frozen or removed takes no name away. The namespace has:
//
//	table ip stellar-dns {
//	    set alive { type ipv4_addr; timeout 1s }
//	    chain output { type filter hook output priority -300;
//	        ip daddr 127.0.0.11 udp sport 147 udp dport 147 update @alive { ip daddr } drop
//	        ip daddr @alive udp sport != 147 udp dport 53 udp dport set 147 }
//	    chain input { type filter hook input priority 300;
//	        ip saddr 127.0.0.11 udp sport 147 udp sport set 53 } }
//
// The rules rewrite each packet by itself. NAT would keep a client with one lasting socket, such as nginx, at whichever
// server it had asked first.
//
// TCP has the same rules with the set alive-tcp. Only heartbeats from TCPSource refresh that set, so TCP stays with
// Docker while the holder lacks the sockets of OpenTCP.
//
// On Docker's default bridge a container has no such server. It asks Stellar's, and the heartbeats hold back a Failover.
package dnsrelay

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/rules"
)

const (
	// Port is that of the socket. No program uses it, and it is below the ports that the kernel picks.
	Port = 147
	// Timeout is how long a heartbeat lasts. It outlasts two of HeartbeatInterval.
	Timeout, HeartbeatInterval = 950 * time.Millisecond, 450 * time.Millisecond

	tableName             = "stellar-dns"
	aliveSet, aliveTCPSet = "alive", "alive-tcp"
	dnsPort               = 53
)

// Resolver is Docker's DNS server.
var Resolver = netip.AddrPortFrom(address, dnsPort)

var address = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// Failover sends the queries for a name server to another while there are no heartbeats.
type Failover struct{ From, To netip.Addr }

func port(number uint16) []byte { return binary.BigEndian.AppendUint16(nil, number) }

func table(f Failover) []rules.Table {
	udp, resolver := rules.Protocol.Is(unix.IPPROTO_UDP), address.AsSlice()
	output := rules.Chain{Name: "output", Type: rules.Filter, Hook: rules.Output, Priority: -300, Rules: []rules.Rule{
		rules.NewRule("other addresses", rules.Destination.Not(resolver...), rules.Accept()),
		rules.NewRule("heartbeats", udp, rules.SourcePort.Is(port(Port)...), rules.DestPort.Is(port(Port)...), rules.Refresh(aliveSet, rules.Destination), rules.Drop()),
	}}
	var more []rules.Chain
	sets := []rules.Set{heartbeatSet(aliveSet)}
	if f.To.IsValid() {
		more = f.chains()
		output.Rules[1] = rules.NewRule("heartbeats", udp, rules.DestPort.Is(port(Port)...), rules.Refresh(aliveSet, rules.Constant(f.From)), rules.Drop())
	} else { // The container's own filter sees what it would see of Docker's translation.
		output.Rules = slices.Insert(output.Rules, 1,
			rules.NewRule("heartbeats for TCP", rules.Source.Is(TCPSource.AsSlice()...), udp, rules.DestPort.Is(port(Port)...), rules.Refresh(aliveTCPSet, rules.Destination)))
		output.Rules = append(output.Rules,
			rules.NewRule("TCP queries", rules.IsTCP(), rules.Source.Not(TCPSource.AsSlice()...), rules.DestPort.Is(port(dnsPort)...), rules.In(aliveTCPSet, rules.Destination), rules.SetDestPort(unix.IPPROTO_TCP, Port)),
			rules.NewRule("queries", udp, rules.SourcePort.Not(port(Port)...), rules.DestPort.Is(port(dnsPort)...), rules.In(aliveSet, rules.Destination), rules.SetDestPort(unix.IPPROTO_UDP, Port)))
		more = []rules.Chain{{Name: "input", Type: rules.Filter, Hook: rules.Input, Priority: 300, Rules: []rules.Rule{
			rules.NewRule("answers", rules.Source.Is(resolver...), udp, rules.SourcePort.Is(port(Port)...), rules.SetSourcePort(unix.IPPROTO_UDP, dnsPort)),
			rules.NewRule("TCP answers", rules.Source.Is(resolver...), rules.IsTCP(), rules.SourcePort.Is(port(Port)...), rules.SetSourcePort(unix.IPPROTO_TCP, dnsPort)),
		}}}
		sets = append(sets, heartbeatSet(aliveTCPSet))
	}
	return []rules.Table{{Family: rules.IPv4, IPv4Only: true, Chains: append(more, output), Sets: sets}}
}

func heartbeatSet(name string) rules.Set {
	return rules.Set{Name: name, Key: []rules.Type{rules.IPv4Addr}, Timeout: Timeout}
}

// chains translate the source too, because the other server is behind another interface.
func (f Failover) chains() []rules.Chain {
	failover := rules.Chain{Name: "failover", Type: rules.NAT, Hook: rules.Output, Priority: -101}
	source := rules.Chain{Name: "source", Type: rules.NAT, Hook: rules.Postrouting, Priority: 99}
	for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		query := slices.Concat(rules.Protocol.Is(number), rules.DestPort.Is(port(dnsPort)...))
		failover.Rules = append(failover.Rules, rules.NewRule("without heartbeats", rules.Destination.Is(f.From.AsSlice()...), query, rules.NotIn(aliveSet, rules.Destination), rules.SendToAddr(f.To)))
		source.Rules = append(source.Rules, rules.NewRule("failed over", rules.Destination.Is(f.To.AsSlice()...), query, rules.ConnStatus.Has(rules.StatusTranslated), rules.Masquerade()))
	}
	return []rules.Chain{failover, source}
}

// Open writes the rules into a container's network namespace, and returns the socket. It receives at all loopback
// addresses, and from no other interface. With a Failover it receives nothing.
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

// WriteRules writes the table into a container's network namespace, unless all its rules are already there. If it replaces the table
// of an earlier release, the last heartbeat stays in force.
func WriteRules(namespace *os.File, f Failover) error {
	keeper := rules.New(int(namespace.Fd()))
	defer func() { go keeper.Close() }() // after a commit, closing the socket waits some 20 ms for the kernel
	section := keeper.Section(tableName, func() {}, rules.IPv4)
	missing, elements, err := section.Missing(table(f))
	if err == nil && len(missing) > 0 {
		err = section.Sync(table(f), rules.Elements{aliveSet: elements[aliveSet]})
	}
	if err != nil {
		return fmt.Errorf("nftables table %s: %w", tableName, err)
	}
	return nil
}

// RemoveRules deletes the table from a container's network namespace. It first stops redirecting new queries, and calls
// drain while the answers to earlier queries still reach their clients.
func RemoveRules(namespace *os.File, drain func()) error {
	keeper := rules.New(int(namespace.Fd()))
	defer keeper.Close()
	section := keeper.Section(tableName, func() {}, rules.IPv4)
	answersOnly := table(Failover{})
	answersOnly[0].Chains = slices.DeleteFunc(answersOnly[0].Chains, func(c rules.Chain) bool { return c.Hook != rules.Input })
	err := section.Sync(answersOnly, nil)
	drain()
	if err := errors.Join(err, section.Remove()); err != nil {
		return fmt.Errorf("nftables table %s: %w", tableName, err)
	}
	return nil
}
