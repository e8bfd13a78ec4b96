package netsetup

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestRevived: an interface that was down in its container has lost its routes. That is
// told, once, and the next Attach brings them back and says so.
func TestRevived(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		var revived atomic.Int32
		b := newBed(t, mode, func(c *Config) { c.OnRevived = func(Endpoint) { revived.Add(1) } }).ensure()
		b.run()
		c := b.attach("172.16.0.5")
		mustPing(t, c, "192.0.2.254")
		time.Sleep(2 * pollEvery)
		if n := revived.Load(); n != 0 {
			t.Fatalf("revived %d times, and never was down", n)
		}
		c.run("ip", "link", "set", "eth0", "down")
		c.run("ip", "link", "set", "eth0", "up")
		wait.Until(t, "revived", func() error {
			if n := revived.Load(); n != 1 {
				return fmt.Errorf("%d times", n)
			}
			return nil
		})
		if out := c.run("ip", "route"); strings.Contains(out, "default") {
			t.Fatalf("the kernel has left the default route: this test shows nothing\n%s", out)
		}
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatal(err)
		}
		mustPing(t, c, "192.0.2.254")
		if !b.repaired("container route") {
			t.Error("nobody was told of the repair")
		}
		time.Sleep(2 * pollEvery)
		if n := revived.Load(); n != 1 {
			t.Errorf("revived %d times, and was down once", n)
		}
	})
}

// TestStrays: what leaves while somebody reloads the firewall makes a connection that the
// kernel never translates. It ends as soon as the rules are back.
func TestStrays(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	c := b.attach("172.16.0.5")
	// The host's own firewall tracks connections.
	b.host.Run(t, "nft", "add table inet own; add chain inet own forward { type filter hook forward priority 0; }; add rule inet own forward ct state new accept")
	b.host.Run(t, "nft", "delete", "table", "inet", tablesName)
	ping := exec.Command("nsenter", "--net=/proc/"+strconv.Itoa(c.pid)+"/ns/net", "--", "ping", "-n", "-i", "0.2", "192.0.2.254") // one connection
	if err := ping.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ping.Process.Kill(); _ = ping.Wait() }()
	flow := func(want string) error {
		return b.hostSays("src=192.0.2.254 dst="+want+" ", "conntrack", "-L", "-p", "icmp")
	}
	wait.Until(t, "a connection that is not translated", func() error { return flow("172.16.0.5") })
	b.run()
	wait.Until(t, "the connection is translated", func() error { return flow("192.0.2.1") })
	if flow("172.16.0.5") == nil {
		t.Error("the connection is there untranslated, too")
	}
}
