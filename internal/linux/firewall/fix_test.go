package firewall

import (
	"net/netip"
	"strings"
	"testing"
)

var inputHook = Hook{Family: "ip", Name: "input"}

func callFrom(source string) []Packet {
	return []Packet{{In: "eth0", Src: netip.MustParseAddr(source), Dst: netip.MustParseAddr("192.0.2.1"), Protocol: "tcp", Port: 8123}}
}

// TestFirewalld2Zone uses the rules of firewalld 2.3 with the recipe of docs/firewalls.md, and the uplink in the zone work. That
// version rejects a packet outside the chains of the packet's zone.
func TestFirewalld2Zone(t *testing.T) {
	t.Parallel()
	rules, err := ParseNFT([]byte(read(t, "firewalld2.json")), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	otherInterface := callFrom("198.51.100.7")
	otherInterface[0].In = "eth1"
	for zone, packets := range map[string][]Packet{"containers": callFrom("10.64.0.2"), "work": callFrom("198.51.100.7"), "public": otherInterface} {
		if got := rules.Fix(inputHook, packets); !strings.Contains(got, " --zone="+zone+" ") {
			t.Errorf("the fix for the zone %s is %q", zone, got)
		}
	}
}

func TestPlainRuleIsSaved(t *testing.T) {
	t.Parallel()
	const save = "netfilter-persistent save"
	for name, tt := range map[string]struct {
		rules     string
		installed string
		want      bool
	}{
		"a plain rule":             {"-A INPUT -j DROP", save, true},
		"no program saves rules":   {"-A INPUT -j DROP", "", false},
		"a chain of a ban":         {":f2b-sshd - [0:0]\n-A INPUT -j f2b-sshd\n-A f2b-sshd -j DROP", save, false},
		"a rule that precedes ufw": {":ufw-user-input - [0:0]\n-A INPUT -j DROP\n-A INPUT -j ufw-user-input", save, false},
	} {
		rules := ParseIptables("iptables-nft", "*filter\n:INPUT ACCEPT [0:0]\n"+tt.rules+"\nCOMMIT\n")
		rules.SaveCommand = tt.installed
		got := rules.Fix(inputHook, callFrom("198.51.100.7"))
		if !strings.Contains(got, "iptables-nft -I ") || strings.HasSuffix(got, save) != tt.want {
			t.Errorf("%s: the fix is %q", name, got)
		}
	}
}
