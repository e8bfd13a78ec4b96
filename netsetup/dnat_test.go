package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/testx/need"
)

// tryPorts publishes each port alone. taken maps a port to a part of the rule that has it, or to
// "" if it is free.
func (b *bed) tryPorts(taken map[string]string) {
	b.t.Helper()
	for text, rule := range taken {
		ports, err := publish.Parse(text)
		if err != nil {
			b.t.Fatal(err)
		}
		addr := netip.MustParseAddr("172.16.0.10")
		err = b.n.Publish(b.t.Context(), owner("web"), addr, ports)
		if e, ok := errors.AsType[*publish.TakenError](err); rule == "" && err != nil || rule != "" && (!ok || !strings.Contains(e.Error(), rule)) {
			b.t.Errorf("%s: %v; want the rule %q", text, err, rule)
		}
		if err := b.n.Publish(b.t.Context(), owner("web"), addr, nil); err != nil {
			b.t.Fatal(err)
		}
	}
}

const iptablesNAT = `*nat
:HOSTPORT - [0:0]
:DN-1 - [0:0]
:DN-2 - [0:0]
-A PREROUTING -p tcp --dport 8022 -j ACCEPT
-A PREROUTING -m addrtype --dst-type LOCAL -j HOSTPORT
-A OUTPUT -m addrtype --dst-type LOCAL -j HOSTPORT
-A HOSTPORT -p tcp -m comment --comment "dnat name: \"bridge\" id: \"default-other\"" -m multiport --dports 8000,8001 -j DN-1
-A DN-1 -p tcp --dport 8000 -j DNAT --to-destination 10.4.0.2:80
-A DN-1 -d 127.0.0.1 -p tcp --dport 8001 -j DNAT --to-destination 10.4.0.2:81
-A HOSTPORT -p tcp -m comment --comment "dnat name: \"bridge\" id: \"default-web\"" -m multiport --dports 8002 -j DN-2
-A DN-2 -p tcp --dport 8002 -j DNAT --to-destination 10.4.0.3:80
-A HOSTPORT ! -i docker0 -p udp --dport 8003 -j DNAT --to-destination 172.17.0.2:53
-A HOSTPORT -p tcp --dport 8004 -j DNAT --to-destination 172.16.0.10:80
-A PREROUTING -i eth0 -p tcp -m multiport --dports 8010,8020:8029 -j REDIRECT --to-ports 3000
-A PREROUTING -d 192.0.2.1 -p tcp --dport 8030:8039 -j DNAT --to-destination 10.0.0.9
-A PREROUTING -s 198.51.100.0/24 -p tcp --dport 8040 -j DNAT --to-destination 10.0.0.9
-A PREROUTING -d 203.0.113.9 -p tcp --dport 8050 -j DNAT --to-destination 10.0.0.9
-A PREROUTING -m addrtype ! --dst-type LOCAL -p tcp --dport 8051 -j REDIRECT --to-ports 3128
-A PREROUTING -i virbr0 -p tcp --dport 8052 -j REDIRECT --to-ports 3128
-A PREROUTING -m iprange --dst-range 203.0.113.1-203.0.113.5 -p tcp --dport 8053 -j DNAT --to-destination 10.0.0.9
-A OUTPUT -p tcp --dport 8054 -j REDIRECT --to-ports 3128
COMMIT
`

// TestTakenByIptables: the rules of CNI's portmap, of Docker and of an operator, in both backends.
func TestTakenByIptables(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft", "iptables-legacy")
	for _, iptables := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(iptables, func(t *testing.T) {
			t.Parallel()
			b := newBed(t).ensure()
			b.tryPorts(map[string]string{"8000:80": ""})
			b.host.Run(t, "sh", "-ec", fmt.Sprintf("%s-restore -w <<'EOF'\n%sEOF", iptables, iptablesNAT))
			b.tryPorts(map[string]string{
				"8000:80": iptables + " table nat chain DN-1 (-p tcp -m tcp --dport 8000 -j DNAT --to-destination 10.4.0.2:80)", "8000:80/udp": "",
				"private:8000:80": "10.4.0.2:80", "127.0.0.1:8000:80": "10.4.0.2:80", "7999-8000:80-81": "10.4.0.2:80",
				"8001:80": "10.4.0.2:81", "192.0.2.1:8001:80": "", "8002:80": "", "8003:53/udp": "172.17.0.2", "8003:53": "", "8004:80": "",
				"8010:80": "REDIRECT", "8025:80": "REDIRECT", "8022:80": "", "8011:80": "", "8035:80": "8030:8039", "127.0.0.1:8035:80": "",
				"8040:80": "198.51.100.0/24", "8050:80": "", "203.0.113.9:8050:80": "203.0.113.9", "8051-8054:81-84": "",
			})
			b.host.Run(t, iptables, "-t", "nat", "-F", "DN-1")
			b.tryPorts(map[string]string{"8000:80": ""})
		})
	}
}

// TestTakenByNftables: sets, maps and concatenations, and a chain in the table of iptables.
func TestTakenByNftables(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft")
	b := newBed(t)
	b.host.Run(t, "ip", "address", "add", "192.0.2.77/24", "dev", "eth0")
	b.ensure()
	b.host.Run(t, "iptables-nft", "-t", "nat", "-A", "PREROUTING", "-p", "tcp", "-m", "multiport", "--dports", "9000,9001", "-j", "REDIRECT")
	b.host.Run(t, "nft", `table ip nat { chain mine { type nat hook prerouting priority -100; tcp dport 9002 dnat to 10.0.0.2; }; }
table inet fw {
	set ports { type inet_service; flags interval; elements = { 8010-8019 }; }
	set pairs { type ipv4_addr . inet_service; elements = { 192.0.2.1 . 8020, 203.0.113.9 . 8021 }; }
	map to { type inet_service : ipv4_addr . inet_service; elements = { 8030 : 10.0.0.3 . 80, 8031 : 172.16.0.10 . 80 }; }
	chain service { meta l4proto udp dnat ip to 10.0.0.4:53; }
	map services { type inet_proto . inet_service : verdict; elements = { udp . 8040 : goto service }; }
	chain unused { tcp dport 8099 dnat ip to 10.0.0.9; }
	chain pre {
		type nat hook prerouting priority dstnat;
		iifname "eth0" tcp dport { 8000, 8002-8003 } dnat ip to 10.0.0.1
		tcp dport @ports redirect to :3000
		ip daddr . tcp dport @pairs dnat ip to 10.0.0.2
		dnat ip to tcp dport map @to
		fib daddr type local meta l4proto . th dport vmap @services
		meta l4proto tcp redirect to tcp dport map { 8050 : 50 }
		tcp dport > 8060 tcp dport <= 8062 redirect
		tcp dport 8070 dnat ip to 10.4.0.3:80 comment "default-web"
		tcp dport 8071 dnat ip6 to fd00::1
		ip6 daddr fd00::2 tcp dport 8072 redirect
	}
}`)
	b.tryPorts(map[string]string{
		"9001:80": "--dports 9000,9001", "9002:80": "nftables chain ip nat mine (tcp dport 9002 dnat to 10.0.0.2)", "9003:80": "",
		"8000:80": "10.0.0.1", "8001:80": "", "8003:80": "10.0.0.1", "8015:80": "@ports", "8015:80/udp": "", "8020:80": "@pairs", "8021:80": "",
		"8030:80": "@to", "8031-8032:80-81": "", "8040:53/udp": "10.0.0.4", "8040:53": "", "8050:80": "8050 : 50",
		"8060:80": "", "8062:80": "redirect", "8063:80": "", "8070-8072:80-82": "", "8099:80": "",
	})
	b.host.Run(t, "nft", "add rule inet fw pre ip daddr 192.0.2.77 dnat ip to 10.0.0.77")
	b.tryPorts(map[string]string{"8001:80": "10.0.0.77", "192.0.2.1:8001:80": ""})
}

// TestRuleAfterOurs: neither a restart nor a further port takes a published port away.
func TestRuleAfterOurs(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	c := b.publishes("172.16.0.10", ":80", tcp(8000, 80))
	b.host.Run(t, "nft", "table ip late { chain pre { type nat hook prerouting priority 0; tcp dport 8000 dnat to 10.0.0.2; }; }")
	b.n = b.network()
	if err := b.ensure().n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{tcp(8000, 80), tcp(8001, 80)}); err != nil {
		t.Fatal(err)
	}
	if _, err := call(b.lan.Outside.Do, "tcp4", "", "192.0.2.1:8000"); err != nil {
		t.Error(err)
	}
}
