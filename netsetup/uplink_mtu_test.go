package netsetup

import (
	"strings"
	"sync/atomic"
	"testing"
)

// At boot, a container may start before DHCP has configured the uplink.
func TestLastMTUServesUntilDefaultRoute(t *testing.T) {
	var reported atomic.Int64
	b := newBed(t, func(c *Config) {
		c.LastMTU, c.OnMTU = 1400, func(mtu int) { reported.Store(int64(mtu)) }
	})
	b.host.Run(t, "ip", "route", "flush", "exact", "0.0.0.0/0")
	b.ensure()
	if out := b.attach("172.16.0.2").run("ip", "link", "show", "eth0"); !strings.Contains(out, "mtu 1400") || reported.Load() != 0 {
		t.Errorf("without a default route: reported MTU %d, interface %s", reported.Load(), out)
	}
	b.host.Run(t, "ip", "route", "add", "default", "dev", "eth0")
	b.ensure()
	if got := b.n.MTU(); got != 1500 || reported.Load() != 1500 {
		t.Errorf("with a default route: MTU %d, reported MTU %d, want 1500", got, reported.Load())
	}
}
