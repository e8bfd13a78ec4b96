package networks

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"stellar.io/stellar/ipam"
)

// TestIPv6WithoutLeader: a replica from before ipv6=on neither switches IPv6 off nor leaves it
// off after a reboot.
func TestIPv6WithoutLeader(t *testing.T) {
	t.Parallel()
	prefix := netip.MustParsePrefix("fd00:a::/96")
	c := &cluster{t: t, state: state(t)}
	starts := func(what, dir string, want ...netip.Prefix) {
		t.Helper()
		c.ipv6 = nil
		_, stop := c.start(dir)
		stop()
		if !slices.Equal(c.ipv6, want) {
			t.Errorf("%s: the kernel was told %v, want %v", what, c.ipv6, want)
		}
	}
	dir := t.TempDir()
	if err := c.Propose(t.Context(), ipam.SetIPv6{On: new(true), Prefix: prefix}); err != nil {
		t.Fatal(err)
	}
	starts("on", dir, prefix)
	c.state, c.alone = state(t), true
	starts("an old replica", dir, prefix)
	if err := os.Remove(filepath.Join(dir, "networks.json")); err != nil {
		t.Fatal(err)
	}
	starts("an old replica, and the saved plan is lost", dir)
	c.alone = false
	starts("the cluster has it off", dir, netip.Prefix{})
}

// TestIPv6WhileCatchingUp: a state that was read just before it caught up does not switch IPv6 off.
func TestIPv6WhileCatchingUp(t *testing.T) {
	t.Parallel()
	prefix := netip.MustParsePrefix("fd00:a::/96")
	first, dir := &cluster{t: t, state: state(t)}, t.TempDir()
	if err := first.Propose(t.Context(), ipam.SetIPv6{On: new(true), Prefix: prefix}); err != nil {
		t.Fatal(err)
	}
	stopped, stop := first.start(dir)
	stop()
	first.current, first.state, first.alone, first.views = first.state, state(t), true, 1
	if p := stopped.latest(); p.IPv6 != prefix {
		t.Errorf("an older state replaced the saved plan: its IPv6 prefix is %v", p.IPv6)
	}
	for _, planLost := range []bool{false, true} {
		for views := 1; views <= 8; views++ { // more than a start takes
			if planLost {
				if err := os.RemoveAll(filepath.Join(dir, "networks.json")); err != nil {
					t.Fatal(err)
				}
			}
			c := &cluster{t: t, state: state(t), alone: true, views: views, current: first.state}
			m, stop := c.start(dir)
			c.until("IPv6 is on", func() bool {
				m.Changed()
				return c.CaughtUp() && m.IPv6() == prefix
			})
			stop()
			if slices.Contains(c.ipv6, netip.Prefix{}) {
				t.Errorf("caught up after %d reads, saved plan lost: %t: the kernel was told %v", views, planLost, c.ipv6)
			}
		}
	}
}
