package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// Addresses of the bed's outside machine.
const (
	fromPublic  = "203.0.113.9"
	fromPrivate = "192.168.7.9"
	fromMember  = "198.51.100.9"
)

func prefixes(list ...string) (out []netip.Prefix) {
	for _, p := range list {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// newIngressBed has three networks, and an outside machine that routes to all of them.
func newIngressBed(t *testing.T, change ...func(*Config)) *bed {
	t.Helper()
	b := newBed(t, change...).ensure()
	b.setNetworks([]NetworkSpec{staging, prod})
	for _, a := range []string{fromPublic, fromPrivate, fromMember} {
		b.lan.Outside.Run(t, "ip", "address", "add", a+"/32", "dev", "lo")
	}
	for _, p := range []netip.Prefix{b.cfg.Network, prod.Prefix} {
		b.lan.Outside.Run(t, "ip", "route", "add", p.String(), "via", "192.0.2.1")
	}
	return b
}

// limited lets private addresses into the default network, nobody into staging, anybody into prod.
func (b *bed) limited() Ingress {
	return Ingress{Members: prefixes(fromMember + "/32"), Networks: []NetworkIngress{
		{b.cfg.Network, prefixes("10.0.0.0/8", "192.168.0.0/16")}, {staging.Prefix, nil}, {prod.Prefix, prefixes("0.0.0.0/0")},
	}}
}

func (b *bed) setIngress(in Ingress) {
	b.t.Helper()
	if err := b.n.SetIngress(b.t.Context(), in); err != nil {
		b.t.Fatal(err)
	}
}

// dialFromOutside opens a TCP connection, which ends with the test.
func (b *bed) dialFromOutside(from, to string, timeout time.Duration) (conn net.Conn, err error) {
	err = b.lan.Outside.Do(func() (err error) {
		conn, err = (&net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp4", to)
		return err
	})
	if err == nil {
		b.t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// expectIngress fails the test unless a connection from outside succeeds or times out as wanted.
func (b *bed) expectIngress(from, to string, want bool) {
	b.t.Helper()
	timeout := 300 * time.Millisecond
	if want {
		timeout = wait.Timeout
	}
	_, err := b.dialFromOutside(from, to, timeout)
	if e, ok := errors.AsType[net.Error](err); (err == nil) != want || err != nil && (!ok || !e.Timeout()) {
		b.t.Errorf("from %s to %s: %v, want a connection: %t", from, to, err, want)
	}
}

// TestIngress: each network accepts members and its own sources; published ports and the
// containers' own connections are not affected.
func TestIngress(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newIngressBed(t, mode)
		b.setIngress(b.limited())
		for i, tt := range []struct {
			addr            string
			public, private bool
		}{{"172.16.0.2", false, true}, {"172.31.240.1", false, false}, {"10.99.0.1", true, true}} {
			c := b.attach(tt.addr)
			c.listen(80)
			port := publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: uint16(8000 + i), Container: 80}
			if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{port}); err != nil {
				t.Fatal(err)
			}
			b.expectIngress(fromMember, tt.addr+":80", true)
			b.expectIngress(fromPublic, tt.addr+":80", tt.public)
			b.expectIngress(fromPrivate, tt.addr+":80", tt.private)
			b.expectIngress(fromPublic, fmt.Sprintf("192.0.2.1:%d", port.HostPort), true)
			mustPing(t, c, fromPublic)
		}
		b.quiet()
	})
}

// TestIngressOfMasqueradedGuests: a guest of the host, such as a container of Docker, arrives at other
// nodes with this node's address. So this node applies each network's sources.
func TestIngressOfMasqueradedGuests(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	guest := testx.NewNetNS(t)
	b.host.Run(t, "sh", "-ec", `ip link add guest type veth peer name eth0 netns `+guest.Name+`
		ip address add 192.168.9.1/24 dev guest; ip link set guest up; sysctl net.ipv4.ip_forward=1
		nft 'table ip docker { chain out { type nat hook postrouting priority 100; ip saddr 192.168.9.0/24 masquerade; }; }'`)
	guest.Run(t, "sh", "-ec", "ip address add 192.168.9.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.9.1")
	b.ensure().setNetworks([]NetworkSpec{staging, prod})
	const inDefault, inStaging, inProd = "172.16.4.2", "172.31.240.65", "10.99.1.1"
	for _, a := range []string{inDefault, inStaging, inProd, fromMember} {
		b.lan.Outside.Run(t, "ip", "address", "add", a+"/32", "dev", "lo")
		b.host.Run(t, "ip", "route", "add", a, "via", "192.0.2.254")
	}
	expect := func(reached map[string]bool) {
		t.Helper()
		for to, want := range reached {
			timeout := map[bool]string{true: pingTimeout, false: "0.3"}[want]
			if _, err := guest.Output("ping", "-n", "-c", "1", "-W", timeout, to); (err == nil) != want {
				t.Errorf("ping of %s: %v, want an answer: %t", to, err, want)
			}
			b.host.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, to)
		}
	}
	in := b.limited()
	in.Members = append(in.Members, prefixes("172.16.4.0/22", "172.31.240.64/26", "10.99.1.0/24")...)
	b.setIngress(in)
	expect(map[string]bool{inDefault: true, inStaging: false, inProd: true, fromMember: true})

	in.Members, in.Partial = nil, true
	in.Networks[0].AllowFrom, in.Networks[1].AllowFrom = nil, prefixes("192.168.9.0/24")
	b.setIngress(in)
	expect(map[string]bool{inDefault: false, inStaging: true, inProd: true, fromMember: true})
}

// TestIngressOfOtherPluginsContainers: a container that CNI's ptp has connected with one of this node's addresses is inside
// the cluster. A machine that forges such an address is not.
func TestIngressOfOtherPluginsContainers(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newIngressBed(t, mode)
		b.setIngress(b.limited())
		const own, forged = "172.16.0.50", "172.16.0.51"
		target, other := b.attach("172.16.0.2"), b.attach("172.31.240.1")
		guest := testx.NewNetNS(t)
		b.host.Run(t, "sh", "-ec", `ip link add ptp type veth peer name eth0 netns `+guest.Name+`
			ip address add 172.16.0.1/32 dev ptp; ip link set ptp up; ip route add `+own+` dev ptp; sysctl -w net.ipv4.conf.ptp.forwarding=1`)
		guest.Run(t, "sh", "-ec", "ip address add "+own+"/32 dev eth0; ip link set eth0 up; ip route add default via 172.16.0.1 dev eth0 onlink")
		guest.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, target.spec.Addr.String())
		if _, err := guest.Output("ping", "-n", "-c", "1", "-W", "0.3", other.spec.Addr.String()); err == nil {
			t.Error("the container reaches another network")
		}

		b.lan.Outside.Run(t, "ip", "address", "add", forged+"/32", "dev", "lo")
		target.run("nft", "table ip seen { chain in { type filter hook input priority 0; ip saddr "+forged+" counter; }; }")
		b.expectIngress(forged, "172.16.0.2:80", false)
		if seen := target.run("nft", "list", "table", "ip", "seen"); !strings.Contains(seen, "packets 0 ") {
			t.Errorf("forged packets have arrived:\n%s", seen)
		}
	})
}

// TestIngressChanges: narrowing ends open connections, the limits outlive the process and a flush of the rule set, and
// networks that accept any source need no rules.
func TestIngressChanges(t *testing.T) {
	t.Parallel()
	b := newIngressBed(t)
	b.attach("172.16.0.2").listen(80)
	const target = "172.16.0.2:80"
	open, err := b.dialFromOutside(fromPublic, target, wait.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	b.setIngress(b.limited())
	if _, err := open.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := open.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := open.Read(make([]byte, 1)); err == nil {
		t.Error("the open connection goes on")
	}

	b.n = b.network()
	b.ensure().expectIngress(fromPublic, target, false)
	outdated := b.limited()
	outdated.Members, outdated.Partial = nil, true
	b.setIngress(outdated)
	b.expectIngress(fromMember, target, true)
	outdated.Partial = false
	b.setIngress(outdated)
	b.expectIngress(fromMember, target, false)

	b.host.Run(t, "nft", "flush chain ip stellar "+layout.AllowFrom)
	if missing, err := LookIngress(b.host.FD); err != nil || len(missing) == 0 {
		t.Errorf("after a flush, missing are %v, %v", missing, err)
	}
	b.run()
	b.host.Run(t, "nft", "flush ruleset")
	wait.Until(t, "the table is restored", func() error {
		if missing, err := LookIngress(b.host.FD); err != nil || len(missing) > 0 {
			return errors.Join(err, fmt.Errorf("missing: %v", missing))
		}
		return nil
	})
	b.expectIngress(fromPublic, target, false)

	b.setIngress(Ingress{Networks: []NetworkIngress{{b.cfg.Network, prefixes("0.0.0.0/0")}}})
	b.expectIngress(fromPublic, target, true)
	if tables := b.host.Run(t, "nft", "list ruleset"); strings.Contains(tables, layout.AllowFrom) {
		t.Errorf("tables:\n%s", tables)
	}
}

// TestIngressFailsClosed: while the kernel refuses the table, no container is attached.
func TestIngressFailsClosed(t *testing.T) {
	t.Parallel()
	b := newIngressBed(t)
	refused := b.limited()
	refused.Networks = append(refused.Networks, NetworkIngress{b.cfg.Network, prefixes("10.1.0.0/16")}) // its element overlaps another
	if err := b.n.SetIngress(t.Context(), refused); err == nil {
		t.Fatal("the kernel has taken overlapping elements")
	}
	c := b.container("172.16.0.2")
	if _, _, err := b.n.Attach(t.Context(), c.spec); err == nil || !strings.Contains(err.Error(), "limit connections from outside") {
		t.Errorf("attach without the limits: %v", err)
	}
	b.setIngress(b.limited())
	if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
		t.Error(err)
	}
	if err := b.n.SetIngress(t.Context(), Ingress{Members: prefixes("2001:db8::/32")}); !errors.Is(err, ErrInvalid) {
		t.Errorf("an IPv6 member: %v", err)
	}
}
