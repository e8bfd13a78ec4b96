package server

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// relayBed simulates a Docker container whose DNS queries are redirected to Stellar's server.
//
// The fixture also mocks Docker's DNS server. The mock answers with the CNAME "udp." or "tcp.", depending on the
// query's transport. Queries for dead.test get no answer, and those for neighbourID get neighbourIPv6.
type relayBed struct {
	t       *testing.T
	ns      *testx.NetNS
	server  *Server
	stalled chan struct{} // signaled when a query for dead.test arrives
}

const relayReplicas = 127

const neighbourID, neighbourIPv6 = "0123456789ab", "fd77::3"

func newRelayBed(t *testing.T) *relayBed {
	hosts := []zone.Host{leaseHost("172.16.0.2", "app", ipam.Service{}, ipam.LeaseNames{})}
	for i := range relayReplicas {
		hosts = append(hosts, leaseHost(fmt.Sprint("172.16.4.", 2+i), fmt.Sprint("web-", i), ipam.Service{Name: "web", Ready: true}, ipam.LeaseNames{}))
	}
	return newRelayBedFor(t, zoneOfHosts(hosts...), control.Relay{Owner: hosts[0].Owner, Client: hosts[0].Addr, DockerNames: []string{"local"}})
}

// newRelayBedFor is like newRelayBed, but takes the server's zone and the container's configuration.
func newRelayBedFor(t *testing.T, z *zone.Zone, config control.Relay) *relayBed {
	b := &relayBed{t: t, ns: testx.NewNetNS(t), stalled: make(chan struct{}, 1)}
	process := exec.CommandContext(t.Context(), "sleep", "infinity")
	udp, tcp := &dns.Server{Handler: b}, &dns.Server{Handler: b}
	b.must(b.ns.Do(func() error {
		var udpErr, tcpErr error
		udp.PacketConn, udpErr = net.ListenPacket("udp4", dnsrelay.Resolver.String())
		tcp.Listener, tcpErr = net.Listen("tcp4", dnsrelay.Resolver.String())
		return errors.Join(udpErr, tcpErr, process.Start())
	}))
	s, socket := New(Config{}), filepath.Join(t.TempDir(), "s")
	b.server, s.zone = s, z
	l, err := net.Listen("unix", socket)
	b.must(err)
	keeper := feeder.NewRelayKeeper(socket, s.log)
	// These tasks run until the test ends. Their errors can be ignored: if a task fails, a test query fails too.
	var tasks errgroup.Group
	tasks.Go(udp.ActivateAndServe)
	tasks.Go(tcp.ActivateAndServe)
	tasks.Go(process.Wait)
	tasks.Go(func() error { return s.Run(t.Context()) })
	tasks.Go(func() error { return s.Control(t.Context(), l, func(int) {}) })
	t.Cleanup(func() { _, _, _ = udp.PacketConn.Close(), tcp.Listener.Close(), tasks.Wait() })
	wait.Until(t, "the server has the sockets", func() error {
		return keeper.Set(t.Context(), config, process.Process.Pid, func() bool { return false })
	})
	return b
}

func (b *relayBed) ServeDNS(w dns.ResponseWriter, m *dns.Msg) {
	if m.Question[0].Name == "dead.test." {
		chans.Notify(b.stalled)
		<-b.t.Context().Done()
		return
	}
	if m.Question[0].Name == neighbourID+".shop." {
		_ = w.WriteMsg(says("AAAA " + neighbourIPv6)(m)) // If the write fails, the test's query times out.
		return
	}
	_ = w.WriteMsg(says("CNAME " + w.RemoteAddr().Network() + ".")(m)) // if the write fails, the test's query times out
}

func (b *relayBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// send writes one query to a new socket, which stays open until the test ends.
func (b *relayBed) send(network, name string) (c *dns.Conn) {
	b.t.Helper()
	b.must(b.ns.Do(func() (err error) { c, err = dns.Dial(network, dnsrelay.Resolver.String()); return err }))
	b.t.Cleanup(func() { _ = c.Close() }) // A Close error does not matter after the test.
	b.must(errors.Join(c.SetDeadline(time.Now().Add(wait.Timeout)), c.WriteMsg(new(dns.Msg).SetQuestion(name, dns.TypeA))))
	return c
}

func (b *relayBed) ask(network, name string) *dns.Msg {
	b.t.Helper()
	reply, err := b.send(network, name).ReadMsg()
	b.must(err)
	return reply
}

func TestRelayOverTCP(t *testing.T) {
	t.Parallel()
	b := newRelayBed(t)
	// Retry, because queries bypass the server and go to Docker while the server's heartbeat is late. That can happen
	// on a busy machine.
	wait.Until(t, "the zone answers", func() error {
		truncated, replicas := b.ask("udp", "web.").Truncated, len(b.ask("tcp", "web.").Answer)
		if !truncated || replicas != relayReplicas {
			return fmt.Errorf("UDP is marked as truncated: %t; TCP has %d of %d replicas", truncated, replicas, relayReplicas)
		}
		return nil
	})
	for i := range 3 * dnsrelay.Dialers { // more queries than the server has outgoing sockets, to force their reuse
		if reply := b.ask("tcp", "www.test."); dnstest.Values(reply.Answer) != "tcp." {
			t.Fatalf("query %d did not reach Docker by TCP: %v", i, reply)
		}
	}
}

// TestRelayOutlastsHeartbeat checks that the server keeps sending heartbeats. A container's queries are redirected to
// the server only for dnsrelay.Timeout after each heartbeat.
func TestRelayOutlastsHeartbeat(t *testing.T) {
	t.Parallel()
	b := newRelayBed(t)
	time.Sleep(2 * dnsrelay.Timeout) // heartbeats expire in the kernel, so the test needs real time
	wait.Until(t, "the zone answers", func() error {
		if got := len(b.ask("tcp", "web.").Answer); got != relayReplicas {
			return fmt.Errorf("%d of %d replicas", got, relayReplicas)
		}
		return nil
	})
}

// TestRelayBesideDeadResolver checks that a query for a local container is answered on the first attempt while many
// other queries are waiting for an unresponsive upstream resolver.
func TestRelayBesideDeadResolver(t *testing.T) {
	t.Parallel()
	b := newRelayBed(t)
	for network, waiting := range map[string]int{"udp": 1500, "tcp": dnsrelay.Dialers - 1} {
		for i := range waiting {
			b.send(network, "dead.test.")
			select {
			case <-b.stalled:
			case <-time.After(wait.Timeout):
				t.Fatalf("%s: query %d has not reached Docker", network, i)
			}
		}
		if reply := b.ask(network, "local."); dnstest.Values(reply.Answer) != network+"." {
			t.Errorf("%s: %v", network, reply)
		}
	}
}
