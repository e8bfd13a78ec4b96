package inuse

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

var network = netip.MustParsePrefix("172.16.0.0/12")

func TestFree(t *testing.T) {
	t.Parallel()
	prefix := netip.MustParsePrefix
	for _, tt := range []struct {
		name   string
		ranges []netip.Prefix
		uses   []Use
		want   string
	}{
		{"nothing is used", nil, nil, "10.64.0.0/12"},
		{"a range", []netip.Prefix{prefix("10.66.0.0/16")}, nil, "10.48.0.0/12"},
		{"an address", nil, []Use{{Addr: netip.MustParseAddr("10.65.1.1")}}, "10.48.0.0/12"},
		{"all of 10.0.0.0/8", []netip.Prefix{prefix("10.0.0.0/8")}, nil, "100.112.0.0/12"},
		{"all", []netip.Prefix{prefix("10.0.0.0/8"), prefix("100.64.0.0/10"), prefix("172.16.0.0/12")}, nil, "invalid Prefix"},
	} {
		if got := Free(tt.ranges, tt.uses).String(); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// bed is a host with a guest behind it, on a company's network: its router has the
// addresses of others.
type bed struct {
	t                    *testing.T
	host, guest, outside *testx.NetNS
	root                 string // with the host's files
}

func newBed(t *testing.T) *bed {
	t.Helper()
	need.Programs(t, "sh", "ping")
	lan := testx.NewLAN(t, 1)
	b := &bed{t: t, host: lan.Hosts[0], guest: testx.NewNetNS(t), outside: lan.Outside, root: t.TempDir()}
	for _, a := range []string{"172.20.1.5", "172.20.1.6", "172.20.2.7", "172.20.3.8", "172.21.1.1"} {
		b.outside.Run(t, "ip", "address", "add", a+"/32", "dev", "lo")
	}
	b.host.Run(t, "sh", "-ec", "sysctl -qw net.ipv4.ip_forward=1; nft 'table ip t { chain c { type filter hook forward priority 0; ct state new accept; }; }'")
	b.host.Run(t, "ip", "link", "add", "vm0", "type", "veth", "peer", "name", "eth0", "netns", b.guest.Name)
	b.host.Run(t, "sh", "-ec", "ip address add 198.51.100.1/24 dev vm0; ip link set vm0 up; ip route add 172.21.0.0/16 via 192.0.2.254")
	b.guest.Run(t, "sh", "-ec", "ip address add 198.51.100.2/24 dev eth0; ip link set eth0 up; ip route add default via 198.51.100.1")
	b.outside.Run(t, "ip", "route", "add", "198.51.100.0/24", "via", "192.0.2.1")
	if err := os.MkdirAll(filepath.Join(b.root, "etc"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.root, "etc/resolv.conf"), []byte("search example.org\nnameserver 172.20.3.8\nnameserver 172.20.9.9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *bed) listen(at *testx.NetNS, address string) {
	b.t.Helper()
	if err := at.Do(func() error {
		l, err := net.Listen("tcp", address)
		if err == nil {
			b.t.Cleanup(func() { l.Close() })
		}
		return err
	}); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bed) dial(from *testx.NetNS, own, to string) net.Conn {
	b.t.Helper()
	var c net.Conn
	if err := from.Do(func() (err error) {
		d := net.Dialer{Timeout: 5 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(own)}}
		c, err = d.Dial("tcp4", to)
		return err
	}); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { c.Close() })
	return c
}

// cut is whom a cluster would cut off.
func (b *bed) cut() (out []Use) {
	b.t.Helper()
	if err := b.host.Do(func() error {
		uses, err := Look(b.root, network)
		out = Present(Cut(uses, network))
		return err
	}); err != nil {
		b.t.Fatal(err)
	}
	return out
}

// TestLook: what a host speaks with, by its own connections, those of a guest, its name
// servers and its past; a route that is more exact keeps an address.
func TestLook(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.listen(b.host, ":22") // on both families, as sshd does
	b.listen(b.outside, ":5432")
	b.dial(b.outside, "172.20.1.5", "192.0.2.1:22")
	b.dial(b.guest, "", "172.20.1.6:5432")
	b.dial(b.host, "", "172.20.2.7:5432").Close()
	b.dial(b.host, "", "172.21.1.1:5432")
	var uses []Use
	wait.Until(t, "four uses", func() error {
		if uses = b.cut(); len(uses) < 4 { // the kernel remembers a connection when it has ended
			return fmt.Errorf("only %s", Text(uses))
		}
		return nil
	})
	var got []string
	for _, u := range uses {
		how := regexp.MustCompile(` \d\w* ago.*`).ReplaceAllString(u.How, "")
		got = append(got, fmt.Sprintf("%s %v %s", u.Addr, u.Live, how))
	}
	slices.Sort(got)
	if diff := cmp.Diff([]string{
		"172.20.1.5 true an SSH session",
		"172.20.1.6 true a connection of 198.51.100.2 behind this host to its port 5432",
		"172.20.2.7 false a connection",
		"172.20.3.8 true a name server in /etc/resolv.conf",
	}, got); diff != "" {
		t.Error(diff)
	}
	b.host.Run(t, "sh", "-ec", Keep(uses).Text) // as an operator types it
	if uses := b.cut(); len(uses) > 0 {
		t.Errorf("with routes of their own: %s", Text(uses))
	}
}

// TestCalls: once the network is a cluster's, whoever calls from inside it gets no answer
// and is known by that.
func TestCalls(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.listen(b.host, ":22")
	b.host.Run(t, "sh", "-ec", "ip route add unreachable 172.16.0.0/12 metric 4294967295; nft 'add chain ip t i { type filter hook input priority 0; ct state new accept; }'")
	if err := b.outside.Do(func() error {
		d := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP("172.20.1.5")}}
		c, err := d.Dial("tcp4", "192.0.2.1:22")
		if err == nil {
			c.Close()
			t.Error("it is answered")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := b.host.Do(func() error {
		uses, err := Look(b.root, network)
		if i := slices.IndexFunc(uses, func(u Use) bool { return u.Addr == netip.MustParseAddr("172.20.1.5") }); i < 0 || uses[i].Route.IsValid() || !strings.Contains(uses[i].How, "connects to port 22") {
			t.Errorf("%+v", uses)
		} else {
			b.host.Run(t, "sh", "-ec", Keep(uses[i:i+1]).Text)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, "ping", "-c", "1", "-W", "60", "172.20.1.5")
}

// TestWithoutStaleFlows: a neighbour's ping of an address that the host no longer has looks like a
// forwarded connection, unless it is deleted with the address.
func TestWithoutStaleFlows(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.host.Run(t, "sh", "-ec", "sysctl -qw net.netfilter.nf_conntrack_icmp_timeout=3600; for i in 1 2; do ip address add 172.20.9.$i dev lo; done")
	b.guest.Run(t, "sh", "-ec", "for i in 1 2; do ping -c 1 -W 60 172.20.9.$i; done")
	b.host.Run(t, "ip", "address", "del", "172.20.9.1/32", "dev", "lo")
	if err := b.host.Do(func() error {
		return WithoutStaleFlows(func() error {
			_, err := b.host.Output("ip", "address", "del", "172.20.9.2/32", "dev", "lo")
			return err
		})
	}); err != nil {
		t.Fatal(err)
	}
	if uses := Text(b.cut()); !strings.Contains(uses, "172.20.9.1") || strings.Contains(uses, "172.20.9.2") {
		t.Errorf("want only the address that was removed without it: %s", uses)
	}
}

// TestWithoutStaleFlowsOfRoutes checks that the connections to an address are deleted with the address's route, as those
// to a node's containers are at a reset. The connections to an address with a more specific route must stay.
func TestWithoutStaleFlowsOfRoutes(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.host.Run(t, "sh", "-ec", "sysctl -qw net.netfilter.nf_conntrack_icmp_timeout=3600; ip route add 172.20.0.0/15 via 192.0.2.254")
	b.guest.Run(t, "sh", "-ec", "for a in 172.20.1.5 172.21.1.1; do ping -c 1 -W 60 $a; done")
	removeRoute := func() error {
		_, err := b.host.Output("ip", "route", "del", "172.20.0.0/15")
		return err
	}
	if err := b.host.Do(func() error { return WithoutStaleFlows(removeRoute) }); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, "ip", "route", "del", "172.21.0.0/16") // Cut now reports the address if it still has a connection.
	if uses := Text(b.cut()); !strings.Contains(uses, "172.21.1.1") || strings.Contains(uses, "172.20.1.5") {
		t.Errorf("want only the address with the more specific route: %s", uses)
	}
}
