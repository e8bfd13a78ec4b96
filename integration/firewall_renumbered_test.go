//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/testx"
)

// renumberedBed simulates a host on which a Docker network has moved to a new subnet. The host serves HTTP on port 80.
// One client is in the old subnet, and another client is in the new subnet.
type renumberedBed struct {
	*firewalls
	change               firewall.Renumbering
	oldClient, newClient *testx.NetNS
}

// TestFixesForRenumberedNetworks checks the suggested firewall fixes with real ufw, iptables, nftables and firewalld.
// Each case installs rules that treat a network's old and new subnet differently. After the fix has run, the firewall
// must treat both subnets alike, and no rule may be reported as outdated.
func TestFixesForRenumberedNetworks(t *testing.T) {
	t.Parallel()
	b := newRenumberedBed(t)
	for _, rules := range []string{
		"ufw allow from 172.16.0.0/12 to any port 80",
		"ufw allow log proto tcp from 172.18.0.0/16 port 1024:65535 to 172.18.0.1 port 80,443 comment 'for the proxy'",
		"ufw limit from 172.16.0.0/12 to any port 80",
		"ufw allow in on br-old",
		"ufw reject from 172.16.0.0/12 to any port 80; ufw allow 80",
		"ufw allow from 172.16.0.0/12 to any port 80; ufw deny from 172.16.0.0/12; ufw deny 80; ufw allow from 10.79.240.0/20 to any port 80",
	} {
		b.sh("ufw --force reset; rm -f /etc/ufw/*.rules.*; " + rules + "; ufw --force enable")
		b.fix(rules)
	}
	b.sh("ufw disable; nft flush ruleset")

	for _, program := range []string{"iptables-nft", "iptables-legacy"} {
		for _, rules := range []string{
			`$I -A INPUT -s 172.16.0.0/12 -p tcp --dport 80 -m comment --comment "it's for the proxy" -j ACCEPT; $I -A INPUT -j DROP`,
			"$I -A INPUT -m iprange --src-range 172.16.0.0-172.31.255.255 -j REJECT",
			"$I -A INPUT ! -s 172.16.0.0/12 -p tcp --dport 80 -j DROP",
		} {
			b.sh("I='" + program + " -w'; " + rules)
			b.fix(program + ": " + rules)
			b.sh(program + " -w -F")
		}
	}

	for _, rules := range []string{
		`ip saddr { 172.16.0.0/12, 192.168.0.0/16 } tcp dport 80 counter accept comment "proxy"; drop`,
		"ip saddr @docker reject",
		"ip saddr != 172.16.0.0/12 tcp dport 80 drop",
		"ip saddr vmap { 172.16.0.0/12 : accept, 192.168.0.0/16 : drop }; drop",
		"ip saddr . tcp dport { 172.16.0.0/12 . 80, 192.168.0.0/16 . 22 } accept; drop",
		`iifname "br-old" accept; drop`,
	} {
		b.sh("nft -f " + writeConfig(t, "table inet user { set docker { type ipv4_addr; flags interval; elements = { 172.16.0.0/12 }; }; "+
			"chain input { type filter hook input priority 0; "+rules+"; }; }\n"))
		b.fix(rules)
		b.sh("nft flush ruleset")
	}

	for _, options := range []string{
		"--zone=trusted --add-source=172.16.0.0/12",
		"--add-rich-rule='rule family=ipv4 source address=172.16.0.0/12 service name=http accept'",
		"--zone=public --add-port=80/tcp; firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=172.18.0.0/16 drop'",
	} {
		stop := b.startFirewalld()
		b.sh("firewall-cmd --permanent " + options + "; firewall-cmd --reload")
		b.fix(options)
		stop()
	}
}

func newRenumberedBed(t *testing.T) *renumberedBed {
	m := newLab(t).newNode(nodeOptions{}).atPublic(1)
	b := &renumberedBed{firewalls: m.installFirewalls(), change: firewall.Renumbering{
		Network: "shop",
		Old:     firewall.Segment{Subnet: netip.MustParsePrefix("172.18.0.0/16"), Gateway: netip.MustParseAddr("172.18.0.1"), Bridge: "br-old"},
		New:     firewall.Segment{Subnet: netip.MustParsePrefix("10.79.240.0/20"), Gateway: netip.MustParseAddr("10.79.240.128"), Bridge: "br-new"},
	}}
	addClient := func(s firewall.Segment) *testx.NetNS {
		client := testx.NewNetNS(t)
		m.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %s up type veth peer eth0 netns %d; ip address add %s/%d dev %[1]s",
			s.Bridge, testx.Sleeper(t, client), s.Gateway, s.Subnet.Bits()))
		client.Run(t, "sh", "-ec", fmt.Sprintf("ip link set eth0 up; ip address add %s/%d dev eth0", s.Gateway.Next(), s.Subnet.Bits()))
		return client
	}
	b.oldClient, b.newClient = addClient(b.change.Old), addClient(b.change.New)
	m.serveOnHost("80")
	m.eventually("both clients reach the service", func() error {
		if old, renumbered := b.reach(); !old || !renumbered {
			return fmt.Errorf("old: %t, new: %t", old, renumbered)
		}
		return nil
	})
	return b
}

// reach reports whether the clients in the old and in the new subnet can fetch a page from the host's HTTP service.
func (b *renumberedBed) reach() (old, renumbered bool) {
	gets := func(client *testx.NetNS, s firewall.Segment) bool {
		_, err := client.Output("timeout", "2", "busybox", "wget", "-qO-", "http://"+s.Gateway.String())
		return err == nil
	}
	return gets(b.oldClient, b.change.Old), gets(b.newClient, b.change.New)
}

func (b *renumberedBed) outdated() []firewall.OutdatedRule {
	rules, err := host.Filters(b.m.t.Context(), int(b.m.host.FD))
	if err != nil {
		b.m.t.Fatal(err)
	}
	return rules.Outdated([]firewall.Renumbering{b.change})
}

func (b *renumberedBed) fix(rules string) {
	t := b.m.t
	t.Helper()
	want, before := b.reach()
	if want == before {
		t.Fatalf("%s: the rules treat both subnets alike", rules)
	}
	outdated := b.outdated()
	// Each occurrence of "from 172." is a ufw rule for the old subnet, and must be reported. Test cases without that
	// text expect exactly one report.
	if written := strings.Count(rules, "from 172."); len(outdated) != max(written, 1) {
		t.Errorf("%s: %+v", rules, outdated)
	}
	for _, rule := range outdated {
		t.Logf("%s: %s", rule.Description, rule.Fix)
		b.sh(hint.Checked(rule.Fix))
	}
	if old, renumbered := b.reach(); old != want || renumbered != want {
		t.Errorf("%s: after the fixes, the old subnet reaches the service: %t, and the new one: %t; want %t", rules, old, renumbered, want)
	}
	if left := b.outdated(); len(left) > 0 {
		t.Errorf("%s: after the fixes, %+v", rules, left)
	}
}
