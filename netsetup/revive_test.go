package netsetup

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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
