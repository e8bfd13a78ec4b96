package firewall

import (
	"net/netip"
	"testing"
)

var (
	prefix6 = netip.MustParsePrefix("fd12:3456:789a::/96")
	out6    = Packet{
		In: "stellar0", Out: "eth0", Src: netip.MustParseAddr("fd12:3456:789a::ac10:2"), Dst: netip.MustParseAddr("2001:db8::9"),
		Cluster: []netip.Prefix{prefix6}, AnyDestination: true,
	}
)

// fixOf returns the fix of the certain finding, "" if there is none.
func fixOf(rs Ruleset, p Packet) string {
	for _, f := range rs.Judge(forward, p) {
		if f.Certain {
			return f.Fix.Text
		}
	}
	return ""
}

// TestFamilies: a rule applies to the packets of its own family only.
func TestFamilies(t *testing.T) {
	t.Parallel()
	const (
		fromPrefix = `{"match":{"op":"==","left":{"payload":{"protocol":"ip6","field":"saddr"}},"right":{"prefix":{"addr":"fd12:3456:789a::","len":96}}}},`
		notPrefix  = `{"match":{"op":"!=","left":{"payload":{"protocol":"ip6","field":"saddr"}},"right":{"prefix":{"addr":"fd12:3456:789a::","len":96}}}},`
		isIPv6     = `{"match":{"op":"==","left":{"meta":{"key":"nfproto"}},"right":"ipv6"}},`
		routing    = `{"match":{"op":"==","left":{"exthdr":{"name":"rt","field":"type"}},"right":0}},`
		policy     = "*filter\n:FORWARD DROP [0:0]\nCOMMIT\n"
	)
	for _, tt := range []struct {
		name   string
		rs     Ruleset
		v4, v6 bool // dropped
	}{
		{"inet policy", chainOf(t, "drop"), true, true},
		{"only IPv4 is accepted", chainOf(t, "drop", fromSubnet+accept), false, true},
		{"only IPv6 is accepted", chainOf(t, "drop", fromPrefix+accept), true, false},
		{"another IPv6 source", chainOf(t, "accept", notPrefix+drop), false, false},
		{"nfproto", chainOf(t, "accept", isIPv6+drop), false, true},
		{"a port of both families", chainOf(t, "drop", port+accept), false, false},
		{"routing header", chainOf(t, "drop", routing+accept), true, true},
		{"iptables", ParseIptables("iptables-nft", policy), true, false},
		{"ip6tables", ParseIptables("ip6tables-legacy", policy), false, true},
	} {
		v4, v6 := out, out6
		v4.Protocol, v4.Port, v6.Protocol, v6.Port = "tcp", 443, "tcp", 443
		if got4, got6 := fixOf(tt.rs, v4) != "", fixOf(tt.rs, v6) != ""; got4 != tt.v4 || got6 != tt.v6 {
			t.Errorf("%s: drops IPv4 %t and IPv6 %t, want %t and %t", tt.name, got4, got6, tt.v4, tt.v6)
		}
	}
}

// TestManagersIPv6 uses the default rules of ufw 0.36 and of firewalld.
func TestManagersIPv6(t *testing.T) {
	t.Parallel()
	zones, err := ParseNFT([]byte(read(t, "firewalld.json")), read(t, "firewalld.txt"), nil)
	if err != nil {
		t.Fatal(err)
	}
	simple := ParseIptables("ip6tables-nft", read(t, "ufw6.txt"))
	published := Packet{In: "eth0", Out: "stellar0", Src: out6.Dst, Dst: out6.Src, Protocol: "tcp", Port: 80, Published: true, HostPorts: PortRange{First: 8080}}
	reply := published
	reply.Established = true
	for _, tt := range []struct {
		rs   Ruleset
		p    Packet
		want string
	}{
		{simple, out6, "ufw route allow in on stellar0 out on eth0 from fd12:3456:789a::/96 to any"},
		{simple, published, "ufw route allow in on eth0 out on stellar0 from any to fd12:3456:789a::ac10:2 port 80 proto tcp"},
		{zones, out6, zoneAndPolicy("fd12:3456:789a::/96", "family=ipv6 source address=fd12:3456:789a::/96")},
	} {
		if got := fixOf(tt.rs, tt.p); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
	if found := simple.Judge(forward, reply); len(found) > 0 {
		t.Errorf("ufw accepts replies, but: %+v", found)
	}
}

func TestForeignDNATIPv6(t *testing.T) {
	t.Parallel()
	rs := ParseIptables("ip6tables-nft", "*nat\n:PREROUTING ACCEPT [0:0]\n-A PREROUTING -p tcp -m tcp --dport 80 -j DNAT --to-destination [fd00::2]:80\nCOMMIT\n")
	for _, tt := range []struct {
		host, container string
		want            bool
	}{{"2001:db8::1", "fd00::3", true}, {"2001:db8::1", "fd00::2", false}, {"192.0.2.1", "172.16.0.2", false}} {
		call := Call{In: "eth0", Addr: netip.MustParseAddr(tt.host), Protocol: "tcp", Port: 80}
		if _, got := rs.ForeignDNAT(call, Container{Addr: netip.MustParseAddr(tt.container)}); got != tt.want {
			t.Errorf("%+v: %t", tt, got)
		}
	}
}
