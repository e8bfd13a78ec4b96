package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestIPv6Switch: running containers gain, change and lose their addresses without losing an IPv4
// packet, and off leaves the host as it was.
func TestIPv6Switch(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		var told atomic.Int32
		b := newBed(t, mode, func(c *Config) { c.OnIPv6Endpoint = func(ipam.Owner) { told.Add(1) } }).withUplink6().ensure()
		b.setNetworks([]NetworkSpec{prod})
		one, two, named := b.attach("172.16.0.2"), b.attach("172.16.0.3"), b.attach("10.99.0.1")
		b.ensure().run()
		before, stop := b.hostIPv6(), traffic(t, one, two)
		for _, p := range []ula.Prefix{prefixA, prefixB} {
			b.switchIPv6(p).expectIPv6(p, one, two, named)
			one.reaches6(two.addrIn(p), lanRouter6, b.n.cfg.hostAddr6(p).String())
			named.reaches6(lanRouter6)
			b.host.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, named.addrIn(p))
		}
		if out := b.hostIPv6() + one.run("ip", "-6", "route"); strings.Contains(out, "fd00:a:") {
			t.Errorf("the first prefix is left:\n%s", out)
		}
		b.switchIPv6(ula.Prefix{}).expectIPv6(ula.Prefix{}, one, two, named)
		if err := stop(); err != nil {
			t.Errorf("an IPv4 packet was lost: %v", err)
		}
		b.expectHostIPv6(before, "after off")
		if got := told.Load(); got != 4*3 {
			t.Errorf("%d changes of endpoints were reported, want four of each", got)
		}
		b.quiet()
		if err := b.n.SetIPv6(t.Context(), netip.MustParsePrefix("2001:db8::/96")); !errors.Is(err, ErrInvalid) {
			t.Errorf("a global prefix: %v", err)
		}
	})
}

// TestIPv6Attach: the address is local when Attach returns, and a Detach leaves nothing.
func TestIPv6Attach(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).withUplink6().switchIPv6(prefixA).ensure()
		listenTCP6(t, b.lan.Outside.Do, "80")
		before := b.hostIPv6()
		var all []*container
		for i := range 12 {
			c := b.container(fmt.Sprintf("172.16.1.%d", i))
			guest, err := nlx.Dial(netns.NsHandle(c.ns.FD()), unix.NETLINK_ROUTE)
			if err != nil {
				t.Fatal(err)
			}
			_, _, errAttach := b.n.Attach(t.Context(), c.spec)
			route, err := guest.LookupRoute(nlx.Query{Dst: prefixA.Addr(c.spec.Addr)})
			guest.Close()
			if err := errors.Join(errAttach, err, connectTCP6(c.in, "", lanRouter6, "80")); err != nil || route.Type != unix.RTN_LOCAL {
				t.Fatalf("%s: route %+v, %v", c.spec.Addr, route, err)
			}
			all = append(all, c)
		}
		var detaches errgroup.Group
		for _, c := range all {
			detaches.Go(func() error { return b.n.Detach(t.Context(), c.spec.Owner) })
		}
		if err := detaches.Wait(); err != nil {
			t.Fatal(err)
		}
		b.expectHostIPv6(before, "after the detaches")
		b.run()()
		var flows []nlx.Flow
		err := b.host.Do(func() error {
			c, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
			if err != nil {
				return err
			}
			defer c.Close()
			c.IncludeIPv6()
			flows, err = c.Flows()
			return err
		})
		if err != nil || strings.Contains(fmt.Sprint(flows), "fd00:a:") {
			t.Errorf("connections are left: %v, %v", flows, err)
		}
	})
}

// TestIPv6AttachDuringSwitch: whichever comes first, each container ends up with the last prefix.
func TestIPv6AttachDuringSwitch(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		var all []*container
		for round, p := range []ula.Prefix{prefixA, prefixB, {}} {
			var g errgroup.Group
			var fresh []*container
			for i := range 4 {
				fresh = append(fresh, b.container(fmt.Sprintf("172.16.%d.%d", round, 10+i)))
			}
			var switched atomic.Bool
			for _, c := range fresh {
				g.Go(func() error { // makes it anew until the switch is over, so that attaches meet each of its steps
					for {
						if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil || switched.Load() {
							return err
						}
						if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
							return err
						}
					}
				})
			}
			err := b.n.SetIPv6(t.Context(), p.Prefix())
			switched.Store(true)
			if err := errors.Join(err, g.Wait()); err != nil {
				t.Fatal(err)
			}
			all = append(all, fresh...)
			b.expectIPv6(p, all...)
			if p.IsValid() {
				fresh[0].reaches6(fresh[1].addrIn(p), all[1].addrIn(p))
			}
		}
	})
}

// TestIPv6Multihomed: each interface carries its networks' IPv6, and another network keeps its default route.
func TestIPv6Multihomed(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const outside = "2001:db8:9::9"
		b := newBed(t, mode).withUplink6().ensure()
		b.setNetworks([]NetworkSpec{staging, prod}, Grant{From: prod.Prefix, To: staging.Prefix})
		first := b.container("172.16.0.2")
		second := first.another("eth1", "10.99.0.1")
		b.join(0, first, second)
		inDefault, inProd, granted := b.attach("172.16.0.3"), b.attach("10.99.0.2"), b.attach("172.31.240.1")
		b.switchIPv6(prefixA).expectIPv6(prefixA, first, second)
		first.reaches6(inDefault.addrIn(prefixA), inProd.addrIn(prefixA), granted.addrIn(prefixA), lanRouter6)
		first.leavesBy("eth0", outside)
		first.leavesBy("eth1", outside, "from", second.addrIn(prefixA))
		b.host.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, second.addrIn(prefixA))

		b.setNetworks([]NetworkSpec{staging, prod})
		b.join(0, first, second)
		first.leavesBy("eth0", granted.addrIn(prefixA))
		b.join(1, first, second)
		first.leavesBy("eth1", outside)
		first.reaches6(inDefault.addrIn(prefixA), lanRouter6)

		for i, ownTable := range []bool{false, true} {
			c := b.container(fmt.Sprint("172.16.0.", 20+i))
			c.run("sh", "-ec", `ip link add other type veth peer name p; ip link set p up; ip link set other up
				ip address add 2001:db8:5::2/64 dev other nodad; ip -6 route add default via 2001:db8:5::1`)
			c.spec.DefaultRoute, c.spec.OwnTable = false, ownTable
			if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
				t.Fatal(err)
			}
			c.reaches6(inDefault.addrIn(prefixA))
			c.leavesBy("other", outside)
			c.leavesBy("eth0", outside, "from", c.addrIn(prefixA))
		}
		b.switchIPv6(ula.Prefix{}).expectIPv6(ula.Prefix{}, first, second)
	})
}

// TestIPv6Adopt: a new process changes nothing until it is told, and then also switches off the
// containers that it has not attached.
func TestIPv6Adopt(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).withUplink6().ensure()
		one, two, pinned := b.attach("172.16.0.2"), b.attach("172.16.0.3"), testx.NewNetNS(t)
		ns, err := b.n.OpenPath(pinned.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = ns.Close() }() // it was only read
		spec := Spec{Owner: owner("pinned"), Addr: netip.MustParseAddr("172.16.0.4"), DefaultRoute: true, NS: ns}
		attachPinned := func() {
			t.Helper()
			if _, _, err := b.n.Attach(t.Context(), spec); err != nil {
				t.Fatal(err)
			}
		}
		attachPinned()
		off := b.ensure().hostIPv6()
		on := b.switchIPv6(prefixA).hostIPv6()

		b.nextProcess().ensure().expectIPv6(prefixA, one, two)
		if _, _, err := b.n.Attach(t.Context(), one.spec); err != nil {
			t.Fatal(err)
		}
		b.switchIPv6(prefixA).expectHostIPv6(on, "after a restart")
		one.reaches6(two.addrIn(prefixA), prefixA.Addr(spec.Addr).String(), lanRouter6)

		b.nextProcess().switchIPv6(ula.Prefix{}).ensure().expectIPv6(ula.Prefix{}, one, two)
		b.expectHostIPv6(off, "after off")
		attachPinned() // it has no process by which to find it
		if err := noOutput(pinned.Output("ip", "-6", "address", "show", "scope", "global")); err != nil {
			t.Error(err)
		}
		b.quiet()
	})
}

// TestIPv6Repair: what others take from the host or a container comes back.
func TestIPv6Repair(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).withUplink6().switchIPv6(prefixA).ensure()
		c := b.attach("172.16.0.2")
		b.ensure().run()
		link, want := c.ep.HostIfname, b.hostIPv6()
		if !c.ep.Routed {
			link = DefaultBridge
		}
		restored := func(damage string) {
			t.Helper()
			wait.Until(t, "repair after "+damage, func() error {
				if got := b.hostIPv6(); got != want {
					return fmt.Errorf("got\n%swant\n%s", got, want)
				}
				return errors.Join(b.hasIPv6(c, prefixA), c.ping(lanRouter6))
			})
		}
		for _, damage := range []string{
			"ip -6 route del " + c.addrIn(prefixA),
			"ip -6 neigh del " + c.addrIn(prefixA) + " dev " + link,
			"ip -6 address del " + b.n.cfg.hostAddr6(prefixA).String() + "/128 dev lo",
			"sysctl net.ipv6.conf." + link + ".disable_ipv6=1",
			"sysctl net.ipv6.conf.all.forwarding=0",
			"ip link set " + link + " down",
		} {
			b.host.Run(t, "sh", "-ec", damage)
			restored(damage)
		}
		c.run("sh", "-ec", "ip link set eth0 down; ip link set eth0 up")
		restored("down and up in the container")

		// The kernel announces nothing of this to the host.
		c.run("ip", "-6", "address", "flush", "dev", "eth0")
		b.ensure()
		restored("a flush in the container")

		c.kill()
		if err := c.ns.Close(); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the entries of a dead container go", func() error {
			return noOutput(b.ensure().host.Output("sh", "-ec", "ip -6 route show proto 147; ip -6 neigh show nud permanent"))
		})
	})
}

// TestIPv6NotInContainer: a container that cannot have IPv6 gets IPv4 alone, and the reason.
func TestIPv6NotInContainer(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).withUplink6().switchIPv6(prefixA).ensure()
		small, disabled, later := b.container("172.16.0.2"), b.container("172.16.0.3"), b.attach("172.16.0.4")
		small.spec.MTU = ipv6MinMTU - 1
		disabled.run("sysctl", "net.ipv6.conf.all.disable_ipv6=1")
		for _, c := range []*container{small, disabled} {
			if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
				t.Fatal(err)
			}
		}
		lacks := func(c *container, want string) {
			t.Helper()
			b.expectIPv6(ula.Prefix{}, c)
			if _, reason := b.n.EndpointIPv6(c.spec.Owner); !strings.Contains(reason, want) {
				t.Errorf("%s: reason %q, want %q", c.spec.Addr, reason, want)
			}
			if err := errors.Join(c.pingOnce("192.0.2.254"), noOutput(b.host.Output("ip", "-6", "route", "show", c.addrIn(prefixA)))); err != nil {
				t.Error(err)
			}
		}
		lacks(small, "the MTU is 1279")
		lacks(disabled, "disabled in the container")

		later.run("sysctl", "net.ipv6.conf.all.disable_ipv6=1") // as runc does after a CNI hook
		disabled.run("sysctl", "net.ipv6.conf.all.disable_ipv6=0")
		b.ensure().expectIPv6(prefixA, disabled)
		disabled.reaches6(lanRouter6)
		lacks(later, "disabled in the container")
		b.quiet()
	})
}

// TestIPv6NotOnHost: a host that has IPv6 disabled keeps it so, whenever that begins or ends.
func TestIPv6NotOnHost(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode)
		b.host.Run(t, "sysctl", "net.ipv6.conf.all.disable_ipv6=1")
		c := b.ensure().attach("172.16.0.2")
		before := b.hostIPv6()
		b.switchIPv6(prefixA).run()
		without := func(want string) error {
			if _, reason := b.n.EndpointIPv6(c.spec.Owner); !b.n.IPv6().Disabled || !strings.Contains(reason, want) {
				return fmt.Errorf("status %+v, reason %q", b.n.IPv6(), reason)
			}
			return errors.Join(b.hasIPv6(c, ula.Prefix{}), c.pingOnce("192.0.2.254"))
		}
		if err := without("disabled on the host"); err != nil {
			t.Fatal(err)
		}
		b.expectHostIPv6(before, "while it is disabled")

		b.host.Run(t, "sysctl", "net.ipv6.conf.all.disable_ipv6=0")
		wait.Until(t, "IPv6 comes", func() error { return errors.Join(b.hasIPv6(c, prefixA), c.ping(b.n.cfg.hostAddr6(prefixA).String())) })
		b.host.Run(t, "sysctl", "net.ipv6.conf.all.disable_ipv6=1")
		wait.Until(t, "IPv6 goes", func() error { return without("disabled on the host") })
		b.expectHostIPv6(before, "after it was disabled again")

		b = newBed(t, mode)
		b.n.hasIPv6 = false
		c = b.switchIPv6(prefixA).ensure().attach("172.16.0.2")
		if err := without("kernel has no IPv6"); err != nil {
			t.Error(err)
		}
	})
}
