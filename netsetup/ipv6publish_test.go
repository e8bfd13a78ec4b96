package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/netsetup/ports"
)

func mustParse(t testing.TB, mappings string) []publish.Port {
	t.Helper()
	ports, err := publish.Parse(mappings)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

// publishesBoth is publishes for a container that serves both families at port 80.
func (b *bed) publishesBoth(addr, mappings string) *container {
	b.t.Helper()
	c := b.publishes(addr, ":80", mustParse(b.t, mappings)...)
	serveFamily(b.t, c.in, "6", addr, ":80")
	return c
}

func (b *bed) expectIPv6Ports(c *container, want string) {
	b.t.Helper()
	if got := publish.Text(b.n.IPv6Ports(c.spec.Addr)); got != want {
		b.t.Errorf("ports of %s for IPv6 clients: %q, want %q", c.spec.Addr, got, want)
	}
}

// TestIPv6Reach: each kind of mapping is reached by the right clients of the right family, and the
// program sees who they are.
func TestIPv6Reach(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		for _, filtered := range []string{"0", "1"} {
			t.Run("br_netfilter="+filtered, func(t *testing.T) {
				t.Parallel()
				const private, second, web = "fd99::9", "2001:db8:1::11", "172.16.0.10"
				b := newBed(t, mode).withUplink6().ensure().switchIPv6(prefixA)
				setBridgeNetfilter(t, b.host, filtered)
				out, at := b.lan.Outside.Do, "["+lanHost6+"]:"
				b.lan.Outside.Run(t, "sh", "-ec", "ip address add "+private+" dev lan nodad preferred_lft 0; ip address add fe80::9/64 dev lan nodad")
				b.host.Run(t, "ip", "address", "add", second+"/64", "dev", "eth0", "nodad", "preferred_lft", "0")
				c := b.publishesBoth(web, "8080:80,8080:80/udp,0.0.0.0:8081:80,[::]:8082:80,["+second+"]:8083:80,private:8084:80,[::1]:8085:80")
				other := b.publishesBoth("172.16.0.11", "[::]:8081:80")
				var flows []flow
				for _, network := range []string{"tcp", "udp"} {
					flows = append(flows, inBothFamilies(
						flow{"outside", out, network, "192.0.2.254", "192.0.2.1:8080", web + " 192.0.2.254"},
						flow{"the host", b.host.Do, network, "", "192.0.2.1:8080", web + " 192.0.2.1"},
						flow{"another container", other.in, network, "", "192.0.2.1:8080", web + " 172.16.0.11"},
						flow{"itself", c.in, network, "", "192.0.2.1:8080", web + " " + b.gateway()})...)
				}
				checkFlows(t, "", append(flows,
					flow{"IPv4 only", out, "tcp4", "", "192.0.2.1:8081", web + " 192.0.2.254"},
					flow{"the same port of IPv6", out, "tcp6", lanRouter6, at + "8081", "172.16.0.11 " + lanRouter6},
					flow{"IPv6 only", out, "tcp6", lanRouter6, at + "8082", web + " " + lanRouter6},
					flow{"IPv6 only", out, "tcp4", "", "192.0.2.1:8082", ""},
					flow{"one address", out, "tcp6", lanRouter6, "[" + second + "]:8083", web + " " + lanRouter6},
					flow{"another address", out, "tcp6", "", at + "8083", ""},
					flow{"a private client", out, "tcp6", private, at + "8084", web + " " + private},
					flow{"a public client", out, "tcp6", lanRouter6, at + "8084", ""},
					flow{"the host to a private port", b.host.Do, "tcp6", "", at + "8084", web + " " + lanHost6})...)
				for _, to := range []string{"[::1]:8080", "[::1]:8085"} {
					if _, err := call(b.host.Do, "tcp6", "", to); !errors.Is(err, unix.ECONNREFUSED) {
						t.Errorf("%s: %v", to, err)
					}
				}
				b.host.Run(t, "ip", "address", "add", "fe80::8/64", "dev", "eth0", "nodad")
				if _, err := call(out, "tcp6", "", "[fe80::8%"+linkIndex(t, out, "lan")+"]:8080"); !errors.Is(err, unix.ECONNREFUSED) {
					t.Errorf("a link-local client: %v", err)
				}
			})
		}
	})
}

// linkIndex returns a zone. Go caches the names of zones for all namespaces together.
func linkIndex(t testing.TB, in enter, name string) string {
	t.Helper()
	var link *net.Interface
	if err := in(func() (err error) { link, err = net.InterfaceByName(name); return err }); err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(link.Index)
}

// TestIPv6PortsFollow: ports open and close for IPv6 clients with the container's address, whether the
// switch, the prefix or the container changes, and outlive the agent.
func TestIPv6PortsFollow(t *testing.T) {
	t.Parallel()
	const web, mappings = "172.16.0.10", "8080:80/tcp,[::]:8081:80/tcp"
	b := newBed(t).withUplink6().ensure()
	c := b.publishesBoth(web, mappings)
	expectOpen := func(when string, open bool) {
		t.Helper()
		for _, port := range []string{"8080", "8081"} {
			got, err := call(b.lan.Outside.Do, "tcp6", "", "["+lanHost6+"]:"+port)
			if open && got != web+" "+lanRouter6 || !open && !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s: port %s: %q, %v", when, port, got, err)
			}
		}
		checkFlows(t, when, flow{"IPv4", b.lan.Outside.Do, "tcp4", "", "192.0.2.1:8080", web + " 192.0.2.254"})
	}
	expectOpen("off", false)
	b.expectIPv6Ports(c, "")
	if tables := b.host.Run(t, "nft", "list", "tables", "ip6"); tables != "table ip6 stellar\n" {
		t.Errorf("tables while IPv6 is off:\n%s", tables)
	}
	for _, p := range []ula.Prefix{prefixA, {}, prefixA, prefixB} {
		b.switchIPv6(p)
		expectOpen("prefix "+p.String(), p.IsValid())
	}
	b.nextProcess().ensure()
	expectOpen("the next agent", true)
	if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, mustParse(t, mappings)); err != nil {
		t.Fatal(err)
	}
	expectOpen("published again", true)
	b.expectIPv6Ports(c, mappings)

	if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
		t.Fatal(err)
	}
	next := b.container(web)
	next.spec.MTU = 1200
	if _, _, err := b.n.Attach(t.Context(), next.spec); err != nil {
		t.Fatal(err)
	}
	serve(t, next.in, web, ":80")
	expectOpen("a container without IPv6", false)
	b.expectIPv6Ports(next, "")
}

// TestIPv6Taken: a program or a NAT rule that has only the IPv6 port keeps it. A port of both families
// is published for IPv4 then, and one for IPv6 alone is taken.
func TestIPv6Taken(t *testing.T) {
	t.Parallel()
	need.Programs(t, "ip6tables-nft")
	b := newBed(t).withUplink6().ensure().switchIPv6(prefixA)
	serveFamily(t, b.host.Do, "6", "host", ":8080")
	serveFamily(t, b.host.Do, "6", "host", "[::1]:8081")
	b.host.Run(t, "ip6tables-nft", "-t", "nat", "-A", "PREROUTING", "-p", "tcp", "--dport", "8082", "-j", "DNAT", "--to-destination", "[fd99::9]:80")
	c := b.publishesBoth("172.16.0.10", "8080:80,8081:80,8082:80")
	b.expectIPv6Ports(c, "8081:80/tcp")
	checkFlows(t, "",
		flow{"the program's", b.lan.Outside.Do, "tcp6", "", "[" + lanHost6 + "]:8080", "host " + lanRouter6},
		flow{"the container's", b.lan.Outside.Do, "tcp4", "", "192.0.2.1:8080", "172.16.0.10 192.0.2.254"})

	next := b.container("172.16.0.11")
	for mapping, holder := range map[string]string{
		"[::]:8080:80": "listens there", "[" + lanHost6 + "]:8080:80": "listens there",
		"[::]:8081:80": "c-172.16.0.10", "[::]:8082:80": "a NAT rule",
	} {
		ports := mustParse(t, mapping+",9000:80")
		err := b.n.Publish(t.Context(), next.spec.Owner, next.spec.Addr, ports)
		if taken, ok := errors.AsType[*publish.TakenError](err); !ok || !slices.Contains(ports, taken.Port) || !strings.Contains(err.Error(), holder) {
			t.Errorf("%s: %v; want taken by %s", mapping, err, holder)
		}
	}
	if left := b.n.ports.publisher().Ports(next.spec.Addr); len(left) > 0 {
		t.Errorf("refused requests have left %v", left)
	}
}

// TestIPv6PortsRetried: an error that concerns only IPv6 leaves the ports published for IPv4, and open for
// IPv6 after a retry.
func TestIPv6PortsRetried(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure().switchIPv6(prefixA)
	addr, failure := netip.MustParseAddr("172.16.0.10"), errors.New("no listing")
	keeper := rules.New(b.host.FD)
	defer keeper.Close()
	p := ports.New(ports.Config{
		Keeper: keeper, Gateway: b.n.cfg.Gateway, Group: noderules.EncodedLinkGroup(), InHost: b.host.Do, FD: b.host.FD, Repaired: func() {}, Moved: func() {},
		IPv6Rules: func(netip.Addr) (func(publish.Port) string, error) { return nil, failure },
	})
	if err := errors.Join(keeper.SetIPv6(prefixA), p.SetIPv6(addr, true), p.Publish(addr, mustParse(t, "8080:80"))); err != nil {
		t.Fatal(err)
	}
	if err := p.Forget(); !errors.Is(err, failure) || len(p.Ports(addr)) != 1 || len(p.IPv6Ports(addr)) != 0 {
		t.Errorf("%v; ports %v, for IPv6 %v", err, p.Ports(addr), p.IPv6Ports(addr))
	}
	failure = nil
	if err := p.Forget(); err != nil || len(p.IPv6Ports(addr)) != 1 {
		t.Errorf("after the retry: %v; ports for IPv6 %v", err, p.IPv6Ports(addr))
	}
}

// TestIPv6DatagramsFollow: a client that goes on sending reaches whoever has the port now.
func TestIPv6DatagramsFollow(t *testing.T) {
	t.Parallel()
	b := newBed(t).withUplink6().ensure()
	first := b.publishesBoth("172.16.0.10", "5353:80/udp")
	b.run()
	b.host.Run(t, "nft", "table ip6 tracked { chain input { type filter hook input priority 0; ct state new counter; }; }")
	client := dialUDP6(t, b.lan.Outside.Do, "["+lanHost6+"]:5353")
	if first.led(client) == nil {
		t.Fatal("an answer while IPv6 is off")
	}
	b.switchIPv6(prefixA)
	wait.Until(t, "the first container answers", func() error { return first.led(client) })
	if err := b.n.Publish(t.Context(), first.spec.Owner, first.spec.Addr, nil); err != nil {
		t.Fatal(err)
	}
	second := b.publishesBoth("172.16.0.11", "[::]:5353:80/udp")
	wait.Until(t, "the second container answers", func() error { return second.led(client) })
}
