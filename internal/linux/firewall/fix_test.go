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
		if got := rules.Fix(inputHook, packets).Text; !strings.Contains(got, " --zone="+zone+" ") {
			t.Errorf("the fix for the zone %s is %q", zone, got)
		}
	}
}

// TestPlainRuleSaysHowToKeepIt checks the caveat of a rule that only the kernel has.
func TestPlainRuleSaysHowToKeepIt(t *testing.T) {
	t.Parallel()
	const line = "add `-A INPUT -s 198.51.100.7 -d 192.0.2.1 -p tcp --dport 8123 -j ACCEPT` to the section *filter of /etc/iptables/rules.v4"
	for name, tt := range map[string]struct{ rules, until, keep string }{
		"a rule":   {":INPUT ACCEPT [0:0]\n-A INPUT -j DROP", untilReload, line + ", before the rule `-A INPUT -j DROP`"},
		"a policy": {":INPUT DROP [0:0]", untilReload, line + ", after the chain's other rules"},
		"a ban": {
			":INPUT ACCEPT [0:0]\n:f2b-sshd - [0:0]\n-A INPUT -j f2b-sshd\n-A f2b-sshd -j DROP",
			"fail2ban restarts", "add `198.51.100.7` to ignoreip in /etc/fail2ban/jail.local",
		},
	} {
		rules := ParseIptables("iptables-nft", "*filter\n"+tt.rules+"\nCOMMIT\n")
		rules.IptablesFile = "/etc/iptables/rules.v4"
		got := rules.Fix(inputHook, callFrom("198.51.100.7"))
		if strings.Contains(got.Text, "save") || got.Caveat.Until != tt.until || got.Caveat.Keep != tt.keep {
			t.Errorf("%s: the fix is %s", name, got)
		}
	}
}

// TestFirewalld2Forward checks that the policy refers to a zone, and that the fix uses the zone which has the cluster's range.
func TestFirewalld2Forward(t *testing.T) {
	t.Parallel()
	rules, err := ParseNFT([]byte(read(t, "firewalld2.json")), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	for cluster, needsZone := range map[string]bool{"10.64.0.0/12": false, "10.96.0.0/12": true} {
		prefix := netip.MustParsePrefix(cluster)
		packet := Packet{In: "eth1", Out: "stellar0", Src: netip.MustParseAddr("198.51.100.7"), Dst: prefix.Addr().Next(), Cluster: []netip.Prefix{prefix}}
		d := dropRule{chain: &Chain{}, exceptions: exceptions(Hook{Family: "ip", Name: "forward"}, packet, false)[:1]}
		got := rules.firewalldForward(d).Text
		if strings.Contains(got, "--add-source="+cluster) != needsZone || !strings.Contains(got, "--policy=containers-in --add-egress-zone=containers") {
			t.Errorf("%s: the fix is %s", cluster, got)
		}
	}
}

// zoneAndPolicy returns firewalld's fix for packets from the cluster's range, which has no zone yet.
func zoneAndPolicy(cluster, rule string) string {
	const permanent = "firewall-cmd --permanent "
	return permanent + "--new-zone=containers; " + permanent + "--new-policy=containers-out; " + permanent + strings.Join([]string{
		"--zone=containers --add-source=" + cluster, "--zone=containers --add-service=dns",
		"--policy=containers-out --add-ingress-zone=containers", "--policy=containers-out --add-egress-zone=ANY",
		"--policy=containers-out --add-rich-rule='rule " + rule + " accept'",
	}, " && "+permanent) + " && firewall-cmd --reload"
}
