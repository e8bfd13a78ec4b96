package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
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
// build is the program under test.
func (n *node) upgradeDNSServer(build string) {
	n.t.Helper()
	handovers := func() int {
		log, _ := os.ReadFile(filepath.Join(n.dir, "data", "dns", "log")) // A missing log has no handover.
		return strings.Count(string(log), "another version takes over")
	}
	before := handovers()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		n.t.Errorf("%s: %v", n.name, err)
	}
	n.build = build
	n.startAgent()
	n.eventually("the DNS server of "+n.name+" is replaced", func() error {
		if handovers() == before {
			return errors.New("its log has no new handover")
		}
		return nil
	})
	n.awaitReady()
}
