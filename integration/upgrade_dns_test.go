package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/procfs"
	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/wait"
)

// askWithoutPause sends queries for each name by UDP and by TCP from a container, one after the other, and each from a new
// socket. It repeats no query. The returned function ends the queries, and fails the test if one of them got no address.
func askWithoutPause(t *testing.T, pid int, server string, names ...string) (stop func()) {
	t.Helper()
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for _, protocol := range []string{"udp", "tcp"} {
		for _, name := range names {
			clients.Go(func() {
				sent := 0
				err := nsx.Do(netns.NsHandle(namespace.Fd()), func() (err error) {
					for ; err == nil && (sent == 0 || ctx.Err() == nil); sent++ {
						err = askOnce(protocol, server, name)
					}
					return err
				})
				if err != nil {
					t.Errorf("query %d for %s by %s at %s: %v", sent, name, protocol, time.Now().Format(time.StampMilli), err)
				}
				t.Logf("%d queries for %s by %s", sent, name, protocol)
			})
		}
	}
	return func() {
		cancel()
		clients.Wait()
		_ = namespace.Close() // It was only read.
	}
}

// askOnce sends one query from the calling thread's network namespace.
func askOnce(protocol, server, name string) error {
	conn, err := net.DialTimeout(protocol+"4", net.JoinHostPort(server, "53"), wait.Timeout)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // The result is known by then.
	if stream, isTCP := conn.(*net.TCPConn); isTCP {
		_ = stream.SetLinger(0) // Otherwise closed connections would use up the container's ports.
	}
	reply, _, err := (&dns.Client{Timeout: wait.Timeout}).ExchangeWithConn(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA), &dns.Conn{Conn: conn})
	if err == nil && len(reply.Answer) == 0 {
		return errors.New("the reply has no address: " + dns.RcodeToString[reply.Rcode])
	}
	return err
}

// upgradeDNSServer restarts the agent with another build, and waits until the DNS server has handed its sockets over. An empty
// build is the program under test. The new server is delayed as on a busy machine, which must not make the agent start a third.
func (n *node) upgradeDNSServer(build string) {
	n.t.Helper()
	before := n.dnsLogCount(handoverMessage)
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		n.t.Errorf("%s: %v", n.name, err)
	}
	var delay sync.WaitGroup
	defer delay.Wait()
	starts, servers := n.dnsLogCount(answeringMessage), n.dnsServers()
	delay.Go(func() { n.delayNextDNSServer(starts, servers) })
	n.build = build
	n.startAgent()
	delay.Wait()
	n.eventually("the DNS server of "+n.name+" is replaced", func() error {
		if got := n.dnsLogCount(handoverMessage); got != before+1 {
			return fmt.Errorf("its log has %d handovers, and had %d", got, before)
		}
		return nil
	})
	n.awaitReady()
}

// These messages of the DNS server's log mark the two sides of a handover.
const answeringMessage, handoverMessage = "answering", "another version takes over"

func (n *node) dnsLogCount(message string) int {
	log, _ := os.ReadFile(filepath.Join(n.dir, "data", "dns", "log")) // A missing log has no message.
	return strings.Count(string(log), message)
}

// dnsServers returns the PIDs of the node's DNS servers.
func (n *node) dnsServers() (pids []int) {
	zone := filepath.Join(n.dir, "data", "dns", "zone.json")
	all, _ := procfs.AllProcs() // The caller fails if it misses a server.
	for _, process := range all {
		if args, err := process.CmdLine(); err == nil && slices.Contains(args, zone) {
			pids = append(pids, process.PID)
		}
	}
	return pids
}

// delayNextDNSServer suspends a new DNS server that has inherited the port, but not yet the control socket. starts and known
// describe the servers before it.
func (n *node) delayNextDNSServer(starts int, known []int) {
	const suspension = 500 * time.Millisecond // The agent looks for a missing server several times meanwhile.
	isKnown := func(pid int) bool { return slices.Contains(known, pid) }
	var successors []int
	for end := time.Now().Add(wait.Timeout); len(successors) == 0 || n.dnsLogCount(answeringMessage) == starts; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			n.t.Errorf("%s: no new DNS server answers", n.name)
			return
		}
		if len(successors) == 0 {
			successors = slices.DeleteFunc(n.dnsServers(), isKnown)
		}
	}
	err := syscall.Kill(successors[0], syscall.SIGSTOP)
	time.Sleep(suspension)
	if started := slices.DeleteFunc(n.dnsServers(), isKnown); len(started) != 1 {
		n.t.Errorf("%s: the DNS servers %v were started, want only %d", n.name, started, successors[0])
	}
	if err := errors.Join(err, syscall.Kill(successors[0], syscall.SIGCONT)); err != nil {
		n.t.Errorf("%s: suspend the new DNS server: %v", n.name, err)
	}
}
