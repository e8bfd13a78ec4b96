package netsetup

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestLoopbackFilter: where a link may lead to 127.0.0.1, a neighbour reaches the host's
// loopback services, and with the filter it does not; the rest passes.
func TestLoopbackFilter(t *testing.T) {
	t.Parallel()
	host, guest := testx.NewNetNS(t), testx.NewNetNS(t)
	host.Run(t, "ip", "link", "add", "g0", "type", "veth", "peer", "name", "eth0", "netns", guest.Path)
	guest.Run(t, "ip", "addr", "flush", "dev", "lo") // its own 127.0.0.1
	host.Run(t, "ip", "addr", "add", "192.0.2.1/24", "dev", "g0")
	host.Run(t, "ip", "link", "set", "g0", "up")
	guest.Run(t, "ip", "addr", "add", "192.0.2.2/24", "dev", "eth0")
	guest.Run(t, "ip", "link", "set", "eth0", "up")
	for _, end := range []struct {
		ns   *testx.NetNS
		name string
	}{{host, "g0"}, {guest, "eth0"}} {
		end.ns.Run(t, "sysctl", "-qw", "net.ipv4.conf."+end.name+".route_localnet=1")
	}
	guest.Run(t, "ip", "route", "add", "127.0.0.1", "via", "192.0.2.1")
	var l net.Listener
	if err := host.Do(func() (err error) { l, err = net.Listen("tcp4", ":0"); return err }); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := strings.Cut(l.Addr().String(), ":")
	dial := func(host string, timeout time.Duration) error {
		return guest.Do(func() error {
			c, err := net.DialTimeout("tcp4", host+":"+port, timeout)
			if err == nil {
				c.Close()
			}
			return err
		})
	}
	if err := dial("127.0.0.1", wait.Timeout); err != nil {
		t.Fatalf("the test shows nothing: without a filter it is not reached: %v", err)
	}
	c, err := nlx.Dial(netns.NsHandle(host.FD), unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	link, err := c.LinkByName("g0")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // it is idempotent
		if err := guardLoopback(c, link.Index); err != nil {
			t.Fatal(err)
		}
	}
	if err := dial("127.0.0.1", time.Second); err == nil {
		t.Error("127.0.0.1 is reached")
	}
	if err := dial("192.0.2.1", wait.Timeout); err != nil {
		t.Errorf("another address is not reached: %v", err)
	}
}
