package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const fastPathConfig = "fast-path = true\n"

var fastPathPackets = regexp.MustCompile(`(\d+) packets?$`)

// fastPath returns the node's status check, and its counter.
func (n *node) fastPath() (check api.Check, packets int) {
	n.t.Helper()
	if err := n.ask(func(ctx context.Context, c *client.Client) error {
		status, err := c.Status(ctx)
		check, _ = status.Check(cause.FastPath)
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	if m := fastPathPackets.FindStringSubmatch(check.Reason); m != nil {
		packets, _ = strconv.Atoi(m[1]) // digits
	}
	return check, packets
}

// echoConn returns a TCP connection from one container to an echo server in another.
func echoConn(t *testing.T, fromPID, toPID int, address string) (conn net.Conn) {
	t.Helper()
	var l net.Listener
	inside(t, toPID, func() (err error) { l, err = net.Listen("tcp", net.JoinHostPort(address, "0")); return err })
	inside(t, fromPID, func() (err error) { conn, err = net.DialTimeout("tcp", l.Addr().String(), quiet); return err })
	served, err := l.Accept()
	if err = errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(served, served) }() // ends with the connection
	t.Cleanup(func() { _ = errors.Join(conn.Close(), served.Close()) })
	return conn
}

func echo(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(quiet))
	for range 50 {
		if _, err := conn.Write([]byte("ping")); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, make([]byte, 4)); err != nil {
			return err
		}
	}
	return nil
}

// TestFastPath follows one connection between two nodes through all that an operator does to the fast path.
func TestFastPath(t *testing.T) {
	t.Parallel()
	need.Root(t)
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{mode: config.ModeBridge}), newSiteNode(t, lan, 1, nodeOptions{mode: config.ModeRouted, config: fastPathConfig})
	form([]*node{a, b})
	a.takes("direct", b)
	b.takes("direct", a)
	a.start("web")
	db := b.start("db")
	a.firstReply("web", db.Address)
	conn := echoConn(t, a.pidOf("web"), b.pidOf("db"), db.Address)
	carries := func(n *node, want bool) {
		t.Helper()
		n.eventually(fmt.Sprintf("the fast path of %s carries the connection = %t", n.name, want), func() error {
			_, before := n.fastPath()
			if err := echo(conn); err != nil {
				t.Fatal(err)
			}
			if check, after := n.fastPath(); want && after < before+100 || !want && after != before {
				return fmt.Errorf("%d packets before, then %+v", before, check)
			}
			return nil
		})
		began := time.Now()
		trace := a.cli("trace", "web", db.Address, "--timeout", "5m") // for emulated machines
		t.Logf("the trace took %s", time.Since(began))
		if says := strings.Contains(trace, "on "+n.name+", TCP and UDP bypass"); says != want {
			t.Errorf("the trace:\n%s", trace)
		}
	}
	switchTo := func(on bool) {
		a.cli("agent", "config", "set", "fast-path", strconv.FormatBool(on), "--config", a.flags[len(a.flags)-1])
		if err := a.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		a.returns()
	}
	carries(b, true)
	carries(a, false)
	switchTo(true)
	carries(a, true)
	a.eventually("check finds nothing", func() error { return clean(a.checkReport("--all-nodes")) })

	_, before := b.fastPath()
	_ = b.stopAgent(syscall.SIGKILL) // the error is the signal
	if err := echo(conn); err != nil {
		t.Fatal(err)
	}
	b.returns()
	if _, after := b.fastPath(); after < before+100 {
		t.Errorf("without an agent, the counter went from %d to %d", before, after)
	}

	a.cli("cluster", "set", "encrypt=always", "--yes")
	a.takes("tunnel", b)
	b.takes("tunnel", a)
	carries(b, false)
	a.cli("cluster", "set", "encrypt=remote", "--yes")
	carries(b, true)

	switchTo(false)
	carries(a, false)
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", b.dir+"/data", "--run-dir", b.dir+"/run")
	for _, n := range []*node{a, b} {
		c, err := nlx.Dial(netns.NsHandle(n.host.FD), unix.NETLINK_ROUTE)
		if err != nil {
			t.Fatal(err)
		}
		if attached, err := fastpath.Attached(c); err != nil || len(attached) > 0 {
			t.Errorf("%s still has programs, by link: %v, %v", n.name, attached, err)
		}
		c.Close()
	}
}
