package netsetup

import "testing"

// TestLeftoverInReusedPrefix: an endpoint of a removed network does not become a member of the
// network that has its prefix now, also not after a restart.
func TestLeftoverInReusedPrefix(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	b.setNetworks([]NetworkSpec{staging, prod})
	leftover, other := b.attach("172.31.240.1"), b.attach("10.99.0.1")
	mustPing(t, leftover, "192.0.2.1")
	want := func(when string) {
		t.Helper()
		if dropped := b.lookGuard().Dropped; len(dropped) != 1 || dropped[0].Addr != leftover.spec.Addr {
			t.Errorf("%s: dropped are %+v", when, dropped)
		}
		mustPing(t, other, "192.0.2.1")
	}
	b.setNetworks([]NetworkSpec{{Name: "next", Prefix: staging.Prefix}, prod})
	want("after the change")
	if leftover.ping("192.0.2.1") == nil {
		t.Error("the leftover reaches the host")
	}
	if err := b.n.Close(); err != nil {
		t.Fatal(err)
	}
	b.n = b.network()
	b.ensure()
	want("after a restart")
}
