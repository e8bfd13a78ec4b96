package netsetup

import (
	"fmt"
	"testing"
)

// TestDockerAttached checks that DockerAttached returns false after each kind of change that Attach must repair.
func TestDockerAttached(t *testing.T) {
	t.Parallel()
	b := newBed(t, routedMode).ensure()
	b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 172.31.192.128/20 dev %[1]s; ip link set %[1]s up", meshBridge))
	b.setNetworks([]NetworkSpec{mesh})
	c := b.onBridge("172.31.192.2", "172.31.192.129")
	expect := func(when string, want bool) {
		t.Helper()
		if err := b.n.syncDocker(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := b.n.DockerAttached(c.spec.Owner, c.spec.Addr, c.pid); got != want {
			t.Errorf("%s: got %t, want %t", when, got, want)
		}
	}
	attach := func() {
		t.Helper()
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatal(err)
		}
	}
	expect("before the attach", false)
	attach()
	expect("attached", true)
	b.host.Run(t, "ip", "link", "set", fmt.Sprint("veth", c.pid), "alias", "other")
	expect("without the alias", false)
	attach()
	expect("attached again", true)
	c.run("ip", "route", "replace", "default", "via", "172.31.192.200")
	c.run("ip", "route", "add", "0.0.0.0/1", "via", "172.31.192.128")
	expect("with another default route", false)
	attach()
	c.run("ip", "route", "replace", "default", "via", "172.31.192.128")
	expect("with the routes for another default route", false)
	attach()
	expect("with the first default route", true)
	c.run("sh", "-ec", "ip address flush dev eth0; ip address add 172.31.192.140/20 dev eth0; ip route add default via 172.31.192.128")
	expect("with another address", false)
	attach()
	expect("attached with that address", true)
}
