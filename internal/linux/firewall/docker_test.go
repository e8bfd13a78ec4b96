package firewall

import (
	"net/netip"
	"regexp"
	"slices"
	"testing"
)

// dockerBridges are those of the listings in testdata: a plain network, an internal one, and one without masquerading.
var dockerBridges = []DockerBridge{
	{Name: "br-shop", Masqueraded: netip.MustParsePrefix("172.18.0.0/16")}, {Name: "br-inner"}, {Name: "br-nomasq"},
}

func expectDockerRules(t *testing.T, name string, rules Ruleset, filters, masquerades bool) {
	t.Helper()
	for _, b := range dockerBridges {
		if got := rules.DockerFilters(b); got != filters {
			t.Errorf("%s: DockerFilters(%s) = %t", name, b.Name, got)
		}
	}
	if got := rules.Masquerades(dockerBridges[0], "eth0", netip.MustParseAddr("198.51.100.7")); got != masquerades {
		t.Errorf("%s: Masquerades = %t", name, got)
	}
	if rules.DockerFilters(DockerBridge{Name: "br-other"}) {
		t.Errorf("%s: a bridge without rules counts as filtered", name)
	}
}

// TestDockerRulesInIptables removes parts of the rules that real daemons have written.
func TestDockerRulesInIptables(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, remove, replacement string
		filters, masquerades      bool
	}{
		{"intact", `^$`, "", true, true},
		{"all tables are deleted", `(?s).*`, "", false, false},
		{"iptables -F", `(?s)-A FORWARD.*?COMMIT`, "COMMIT", false, true},
		{"iptables -F FORWARD", `-A FORWARD .*`, "", false, true},
		{"only the user's rules name the bridge", `-A FORWARD .*`, "-A FORWARD -j DOCKER-USER\n-A DOCKER-USER -i br-shop -j ACCEPT", false, true},
		{"iptables -t nat -F", `-A POSTROUTING .*`, "", true, false},
		{"only a VPN's packets are translated", `-A POSTROUTING .*`, "-A POSTROUTING -m mark --mark 0x40000/0xff0000 -j MASQUERADE", true, false},
		{"the user translates the source", `-A POSTROUTING .*`, "-A POSTROUTING -o eth0 -j SNAT --to-source 192.0.2.1", true, true},
	} {
		for _, listing := range []string{"docker26.txt", "docker28.txt", "docker29.txt"} {
			text := regexp.MustCompile(tt.remove).ReplaceAllString(read(t, listing), tt.replacement)
			for _, program := range []string{"iptables-nft", "iptables-legacy"} {
				expectDockerRules(t, listing+", "+program+", "+tt.name, ParseIptables(program, text), tt.filters, tt.masquerades)
			}
		}
	}
}

func TestDockerRulesInNftables(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		flushed              []string
		filters, masquerades bool
	}{
		{nil, true, true},
		{[]string{"filter-FORWARD"}, false, true},
		{[]string{"nat-POSTROUTING"}, true, false},
	} {
		rules, err := ParseNFT([]byte(read(t, "docker29-nftables.json")), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range rules.Chains {
			if slices.Contains(tt.flushed, c.Name) {
				c.Rules = nil
			}
		}
		expectDockerRules(t, "nftables", rules, tt.filters, tt.masquerades)
	}
}
