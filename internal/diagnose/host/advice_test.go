package host

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// flow is a TCP connection that a test tries.
type flow struct{ name, from, to string }

var flows = []flow{
	{"peer's container to container", "172.16.4.2", "172.16.0.2:80"},
	{"container to peer's container", "172.16.0.2", "172.16.4.2:80"},
	{"container to outside", "172.16.0.2", "192.0.2.9:80"},
	{"container to another outside", "172.16.0.2", "192.0.2.2:80"},
	{"container to host", "172.16.0.2", "172.16.0.1:80"},
	{"container to DNS", "172.16.0.2", "172.16.0.1:53"},
	{"stranger to container", "198.51.100.9", "172.16.0.2:80"},
	{"LAN to container", "192.0.2.9", "172.16.0.2:80"},
	{"stranger to Docker", "192.0.2.9", "172.17.0.2:80"},
	{"peer's container to Docker", "172.16.4.2", "172.17.0.2:80"},
	{"Docker to outside", "172.17.0.2", "192.0.2.9:80"},
	{"port 8080", "192.0.2.9", "192.0.2.1:8080"},
	{"port 5432", "192.0.2.9", "192.0.2.1:5432"},
	{"port 5432 from afar", "198.51.100.9", "192.0.2.1:5432"},
	{"port 5432 by IPv6", "2001:db8::9", "[2001:db8::1]:5432"},
	{"Docker's port", "192.0.2.9", "192.0.2.1:8088"},
	{"peer to agent", "192.0.2.2", "192.0.2.1:9640"},
	{"second peer to agent", "192.0.2.3", "192.0.2.1:9640"},
	{"peer to host", "192.0.2.2", "192.0.2.1:80"},
	{"stranger to agent", "198.51.100.9", "192.0.2.1:9640"},
	{"outside to DNS", "172.16.4.2", "192.0.2.1:53"},
}

// site is a host with a container, a container of Docker inside the cluster's prefix, and a LAN
// that has all other addresses. Without a firewall all flows pass.
type site struct {
	t                       *testing.T
	host, lan, ours, docker *testx.NetNS
}

func newSite(t *testing.T) *site {
	t.Helper()
	need.Programs(t, "iptables-nft")
	s := &site{t, testx.NewNetNS(t), testx.NewNetNS(t), testx.NewNetNS(t), testx.NewNetNS(t)}
	s.host.Run(t, "sh", "-ec", `
sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
link() { ip link add $1 type veth peer name eth0 netns $2; ip address add $3 dev $1; ip link set $1 up; ip -n $2 link set eth0 up; ip -n $2 address add $4 dev eth0; ip -n $2 route add default via ${3%/*}; }
link eth0 $0 192.0.2.1/24 192.0.2.9/24; link stellar0 $1 172.16.0.1/22 172.16.0.2/22; link docker0 $2 172.17.0.1/16 172.17.0.2/16
ip link set stellar0 group 147
ip route add default via 192.0.2.9
for a in 192.0.2.2 192.0.2.3 198.51.100.9 172.16.4.2 2001:db8::9/64; do ip -n $0 address add $a dev eth0 nodad 2>/dev/null; done
ip address add 2001:db8::1/64 dev eth0; ip address add fd00::1/64 dev docker0
ip -n $2 address add fd00::2/64 dev eth0 nodad; ip -n $2 route add default via fd00::1
nft 'table inet ports { chain in { type nat hook prerouting priority dstnat;
	tcp dport { 8080, 5432 } dnat ip to 172.16.0.2:80; tcp dport 8088 dnat ip to 172.17.0.2:80; tcp dport 5432 dnat ip6 to [fd00::2]:80; }; }'
`, s.lan.Name, s.ours.Name, s.docker.Name)
	for _, ns := range []*testx.NetNS{s.host, s.lan, s.ours, s.docker} {
		for _, at := range []string{":80", ":53", ":9640"} {
			err := ns.Do(func() error { // the kernel completes the handshakes
				l, err := net.Listen("tcp", at)
				if err == nil {
					t.Cleanup(func() { _ = l.Close() })
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	s.expect(func(string) bool { return true })
	return s
}

// expect tries all flows at once.
func (s *site) expect(open func(name string) bool) {
	s.t.Helper()
	results := make(chan error)
	for _, f := range flows {
		go func() { results <- s.try(f, open(f.name)) }()
	}
	var errs []error
	for range flows {
		errs = append(errs, <-results)
	}
	if err := errors.Join(errs...); err != nil {
		s.t.Error(err)
	}
}

func (s *site) try(f flow, want bool) error {
	ns := map[string]*testx.NetNS{"172.16.0.2": s.ours, "172.17.0.2": s.docker}[f.from]
	if ns == nil {
		ns = s.lan
	}
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(f.from)}, Timeout: time.Second / 2}
	if want {
		d.Timeout = wait.Timeout
	}
	err := ns.Do(func() error {
		c, err := d.Dial("tcp", f.to)
		if err == nil {
			err = c.Close()
		}
		return err
	})
	if (err == nil) != want {
		return fmt.Errorf("%s: open is not %t (%w)", f.name, want, err)
	}
	return nil
}

// drop returns the certain finding for a packet, nil if there is none.
func (s *site) drop(hook string, p firewall.Packet) *firewall.Finding {
	s.t.Helper()
	rules, err := Filters(s.t.Context(), s.host.FD)
	if err != nil {
		s.t.Fatal(err)
	}
	p.Groups, p.Cluster = map[string]uint32{"stellar0": 147, "eth0": 0}, []netip.Prefix{netip.MustParsePrefix("172.16.0.0/12")}
	for _, f := range rules.Judge(firewall.Hook{Family: "ip", Name: hook}, p) {
		if f.Certain {
			return &f
		}
	}
	return nil
}

// TestAdvice types each command that a finding suggests: it opens what was dropped, and nothing else.
func TestAdvice(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	published := func(port uint16) firewall.Packet {
		return firewall.Packet{In: "eth0", Out: "stellar0", Src: addr("192.0.2.9"), Dst: addr("172.16.0.2"), Protocol: "tcp", Port: 80, Published: true, HostPorts: firewall.PortRange{First: port}}
	}
	steps := []struct {
		hook   string
		packet firewall.Packet
		opens  []string
	}{
		{"input", firewall.Packet{In: "eth0", Src: addr("192.0.2.2"), OtherSources: []netip.Addr{addr("192.0.2.3")}, Dst: addr("192.0.2.1"), Protocol: "tcp", Port: 9640},
			[]string{"peer to agent", "second peer to agent"}},
		{"forward", firewall.Packet{In: "stellar0", Out: "eth0", Src: addr("172.16.0.2"), Dst: addr("172.16.4.2")},
			[]string{"peer's container to container", "container to peer's container"}},
		{"forward", firewall.Packet{In: "stellar0", Out: "eth0", Src: addr("172.16.0.2"), Dst: addr("192.0.2.9")}, []string{"container to outside"}},
		{"forward", published(8080), []string{"port 8080"}},
		{"forward", published(5432), []string{"port 5432", "port 5432 from afar"}},
	}
	const noIPv6 = "nft 'table ip6 corp { chain c { type filter hook forward priority 0; policy drop; }; }'; "
	for name, setup := range map[string]string{
		"nft policy":      "nft 'table ip corp { chain in { type filter hook input priority 0; policy drop; }; chain on { type filter hook forward priority 0; policy drop; }; }'",
		"nft rule":        "nft 'table ip corp { chain deny { drop; }; chain in { type filter hook input priority 0; drop; }; chain on { type filter hook forward priority 0; jump deny; }; }'",
		"iptables policy": "iptables-nft -P INPUT DROP; iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -j RETURN",
		"iptables rule":   "iptables-nft -A INPUT -j DROP; iptables-nft -N USER; iptables-nft -A FORWARD -j USER; iptables-nft -A USER -j DROP",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.host.Run(t, "sh", "-ec", noIPv6+setup)
			var open []string
			for _, step := range steps {
				f := s.drop(step.hook, step.packet)
				if f == nil {
					t.Fatalf("%s: no finding", step.opens)
				}
				t.Log(f.Fix.Text)
				s.host.Run(t, "sh", "-ec", f.Fix.Text)
				open = append(open, step.opens...)
				s.expect(func(name string) bool { return slices.Contains(open, name) })
				if f := s.drop(step.hook, step.packet); f != nil {
					t.Errorf("%s: still found: %+v", step.opens, f)
				}
			}
		})
	}
}

// TestAdviceKeepsRules: a command that opens the way between containers leaves in force what
// earlier rules drop.
func TestAdviceKeepsRules(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.host.Run(t, "nft", "table inet corp { chain on { type filter hook forward priority 0; policy drop; ct state new ip saddr 172.16.4.2 drop; }; }")
	f := s.drop("forward", firewall.Packet{In: "stellar0", Out: "eth0", Src: netip.MustParseAddr("172.16.0.2"), Dst: netip.MustParseAddr("172.16.4.2")})
	if f == nil {
		t.Fatal("no finding")
	}
	s.host.Run(t, "sh", "-ec", f.Fix.Text)
	if err := errors.Join(s.try(flows[0], false), s.try(flows[1], true)); err != nil {
		t.Error(err)
	}
}

// TestAdviceIPsec: the exception from a blocking policy is for the cluster's prefix alone.
func TestAdviceIPsec(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	all, cluster := netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("172.16.0.0/12")
	for _, priority := range []int{0, 10} {
		s.host.Run(t, "sh", "-ec", fmt.Sprintf("ip xfrm policy flush; ip xfrm policy add src %s dst %s dir fwd action block priority %d", all, all, priority))
		blocked := s.try(flows[0], false)
		s.host.Run(t, "sh", "-ec", firewall.XfrmPolicy{Src: all, Dst: all, Direction: "fwd", Priority: priority}.Except(cluster, cluster).Text)
		if err := errors.Join(blocked, s.try(flows[0], true), s.try(flows[2], false)); err != nil {
			t.Errorf("priority %d: %v", priority, err)
		}
	}
}

// TestDocumentedRules loads the manual's nftables example as it is written, for the site's range. Docker's containers must work
// as before.
func TestDocumentedRules(t *testing.T) {
	t.Parallel()
	closed := []string{"container to host", "stranger to container", "stranger to Docker", "peer's container to Docker", "peer to host", "outside to DNS"}
	text, err := os.ReadFile("../../../docs/firewalls.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```nft\n(table inet .*?)```").FindSubmatch(text)
	if example == nil {
		t.Fatal("no example")
	}
	s := newSite(t)
	for range 2 { // The second time is a reload.
		if err := nftsave.Load(s.host, strings.ReplaceAll(string(example[1]), "10.64.0.0/12", "172.16.0.0/12")); err != nil {
			t.Fatal(err)
		}
	}
	s.expect(func(name string) bool { return !slices.Contains(closed, name) })
}
