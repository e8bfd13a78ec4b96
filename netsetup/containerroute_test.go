package netsetup

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/wait"
)

// another returns a further interface of c's namespace, not attached yet.
func (c *container) another(ifname, addr string) *container {
	more := *c
	more.spec.Owner.Interface, more.spec.Addr, more.spec.DefaultRoute = ifname, netip.MustParseAddr(addr), false
	return &more
}

// join attaches the interfaces of one container, in their order, as the agent does: the one at
// primary gets the default route, after the others.
func (b *bed) join(primary int, interfaces ...*container) {
	b.t.Helper()
	for _, last := range []bool{false, true} {
		for i, c := range interfaces {
			if (i == primary) != last {
				continue
			}
			c.spec.Multihomed, c.spec.Position, c.spec.DefaultRoute = len(interfaces) > 1, i, last
			var err error
			if c.ep, _, err = b.n.Attach(b.t.Context(), c.spec); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// leavesBy checks the interface of the container's route for the arguments of `ip route get`.
func (c *container) leavesBy(ifname string, query ...string) {
	c.t.Helper()
	if out := c.run(append([]string{"ip", "route", "get"}, query...)...); !strings.Contains(out, " dev "+ifname+" ") {
		c.t.Errorf("route to %v: %s, want %s", query, out, ifname)
	}
}

// TestMultihomed: a container reaches each of its networks, answers from the address that was
// asked, and loses no packet in one network while others come and go.
func TestMultihomed(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.setNetworks([]NetworkSpec{staging, prod})
		inDefault, inStaging, inProd := b.attach("172.16.0.2"), b.attach("172.31.240.1"), b.attach("10.99.0.1")
		eth0 := b.attach("172.31.240.2")
		single := eth0.run("sh", "-c", "ip route; ip rule")
		eth0.run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
		eth1, eth2 := eth0.another("eth1", "172.16.0.3"), eth0.another("eth2", "10.99.0.2")
		stop := traffic(t, eth0, inStaging)
		for primary := range 3 {
			b.join(primary, eth0, eth1, eth2)
			mustPing(t, eth0, "172.16.0.2", "172.31.240.1", "10.99.0.1", "192.0.2.254", b.gateway())
			eth0.leavesBy(fmt.Sprint("eth", primary), "192.0.2.254")
			eth0.leavesBy(fmt.Sprint("eth", primary), b.gateway())
			for _, pair := range [][2]*container{{inStaging, eth0}, {inDefault, eth1}, {inProd, eth2}} {
				addr := pair[1].spec.Addr.String()
				mustPing(t, pair[0], addr)
				b.host.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, "-I", "192.0.2.1", addr)
				eth0.leavesBy(pair[1].spec.Owner.Interface, "192.0.2.254", "from", addr)
			}
		}
		if all, err := b.n.EndpointsIn(t.Context(), eth0.ns); err != nil || len(all) != 3 {
			t.Errorf("EndpointsIn = %v, %v", all, err)
		}
		for c, want := range map[*container]bool{eth2: true, inProd: false} {
			if got, err := b.n.LeadsTo(t.Context(), c.spec.Owner, eth0.ns); got != want || err != nil {
				t.Errorf("LeadsTo(%s) = %t, %v", c.spec.Owner, got, err)
			}
		}
		for _, c := range []*container{eth1, eth2} {
			if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
				t.Fatal(err)
			}
		}
		b.join(0, eth0)
		if err := stop(); err != nil {
			t.Errorf("a datagram in the network that stayed was lost: %v", err)
		}
		if now := eth0.run("sh", "-c", "ip route; ip rule"); now != single {
			t.Errorf("with one network again:\n%s\nwant:\n%s", now, single)
		}
		b.quiet()
	})
}

// TestMultihomedGrants: grants of a network without the default route work in both directions, and
// the first network wins where two lead to one target.
func TestMultihomedGrants(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	all := []NetworkSpec{staging, prod}
	b.setNetworks(all)
	target, eth0 := b.attach("10.99.0.1"), b.container("172.16.0.2")
	eth1 := eth0.another("eth1", "172.31.240.2")
	target.listen(80)
	fromStaging, toStaging := Grant{From: staging.Prefix, To: prod.Prefix}, Grant{From: prod.Prefix, To: staging.Prefix}
	for _, tt := range []struct {
		grants []Grant
		ifname string
		open   bool
	}{
		{[]Grant{fromStaging}, "eth1", true},
		{[]Grant{fromStaging, {From: b.cfg.Network, To: prod.Prefix}}, "eth0", true},
		{[]Grant{fromStaging, {From: prod.Prefix, To: b.cfg.Network}}, "eth1", true},
		{[]Grant{toStaging}, "eth1", false},
		{nil, "eth0", false},
	} {
		b.setNetworks(all, tt.grants...)
		b.join(0, eth0, eth1)
		eth0.leavesBy(tt.ifname, "10.99.0.1")
		if !tt.open {
			continue
		}
		if _, err := eth0.dial("tcp", target, 80, wait.Timeout); err != nil {
			t.Errorf("%v: %v", tt.grants, err)
		}
	}
	// A route by a grant is not in the way of an interface in that network.
	b.setNetworks(all, fromStaging)
	b.join(0, eth0, eth1)
	b.join(0, eth0, eth1, eth0.another("eth2", "10.99.0.2"))
	eth0.leavesBy("eth2", "10.99.0.1")
}
