package firewall

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func segment(subnet, gateway, bridge string) Segment {
	return Segment{Subnet: netip.MustParsePrefix(subnet), Gateway: netip.MustParseAddr(gateway), Bridge: bridge}
}

var (
	shop = Renumbering{
		Network: "shop",
		Old:     segment("172.18.0.0/16", "172.18.0.1", "br-0123456789ab"), New: segment("10.79.240.0/20", "10.79.240.128", "br-st1111"),
	}
	blog = Renumbering{
		Network: "blog",
		Old:     segment("172.19.0.0/16", "172.19.0.1", "br-ba9876543210"), New: segment("10.79.224.0/20", "10.79.224.128", "br-st2222"),
	}
)

// saved builds an iptables ruleset from rules of the form "[TABLE:]CHAIN RULE". The default table is filter.
func saved(rules ...string) Ruleset {
	var text strings.Builder
	declared := map[string]bool{}
	for _, rule := range rules {
		place, spec, _ := strings.Cut(rule, " ")
		table, chain, hasTable := strings.Cut(place, ":")
		if !hasTable {
			table, chain = "filter", place
		}
		text.WriteString("*" + table + "\n")
		if !declared[place] {
			text.WriteString(":" + chain + " - [0:0]\n")
		}
		declared[place] = true
		text.WriteString("-A " + chain + " " + spec + "\n")
	}
	return ParseIptables("iptables-nft", text.String())
}

// fixes returns the fix command of each rule, or "edit" for a rule that the user must edit by hand.
func fixes(rules []OutdatedRule) (list []string) {
	for _, r := range rules {
		if r.Fix == "" {
			r.Fix = "edit"
		}
		list = append(list, r.Fix)
	}
	return list
}

func TestOutdatedIgnores(t *testing.T) {
	t.Parallel()
	const syn = "-p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j ufw-docker-logging-deny"
	for name, rules := range map[string][]string{
		"Docker's rules": {
			"FORWARD -o br-0123456789ab -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
			"FORWARD -o br-0123456789ab -j DOCKER",
			"FORWARD -i br-0123456789ab ! -o br-0123456789ab -j ACCEPT",
			"FORWARD -i br-0123456789ab -o br-0123456789ab -j ACCEPT",
			"DOCKER -d 172.18.0.2/32 ! -i br-0123456789ab -o br-0123456789ab -p tcp -m tcp --dport 80 -j ACCEPT",
			"DOCKER-ISOLATION-STAGE-1 ! -s 172.18.0.0/16 -o br-0123456789ab -j DROP",
			"nat:POSTROUTING -s 172.18.0.0/16 ! -o br-0123456789ab -j MASQUERADE",
			"nat:POSTROUTING -o br-0123456789ab -m addrtype --src-type LOCAL -j MASQUERADE",
			"nat:POSTROUTING -s 172.18.0.2/32 -d 172.18.0.2/32 -p tcp -m tcp --dport 80 -j MASQUERADE",
			"raw:PREROUTING -d 172.18.0.2/32 ! -i br-0123456789ab -j DROP",
		},
		"Stellar's rules": {"STELLAR -s 172.16.0.0/12 -j ACCEPT", "FORWARD -s 172.16.0.0/12 -j STELLAR"},
		"ufw-docker": {
			"DOCKER-USER -j ufw-user-forward",
			"DOCKER-USER -s 10.0.0.0/8 -j RETURN", "DOCKER-USER -s 172.16.0.0/12 -j RETURN", "DOCKER-USER -s 192.168.0.0/16 -j RETURN",
			"DOCKER-USER -d 192.168.0.0/16 " + syn, "DOCKER-USER -d 10.0.0.0/8 " + syn, "DOCKER-USER -d 172.16.0.0/12 " + syn,
			"DOCKER-USER -j RETURN",
		},
		"an equivalent rule follows": {
			`INPUT -s 172.16.0.0/12 -p tcp -m tcp --sport 20 -m comment --comment "old one" -j ACCEPT`,
			"INPUT -p tcp -m tcp --dport 25 -j DROP",
			"INPUT -s 10.64.0.0/12 -p tcp -m tcp --sport 20 -j ACCEPT",
		},
		"a wider rule follows":           {"INPUT -s 172.16.0.0/12 -p tcp -m tcp --dport 80 -j ACCEPT", "INPUT -p tcp -m multiport --dports 1:1000 -j ACCEPT"},
		"an earlier rule decides":        {"INPUT -p tcp -m tcp --dport 80 -j DROP", "INPUT -s 172.16.0.0/12 -p tcp -m tcp --dport 80 -j ACCEPT"},
		"the new network is let through": {"INPUT -s 10.64.0.0/12 -j ACCEPT", "INPUT ! -s 172.16.0.0/12 -p tcp -m tcp --dport 80 -j DROP"},
		"another interface":              {"INPUT -s 172.16.0.0/12 -i eth0 -j DROP", "INPUT ! -s 172.16.0.0/12 -i eth0 -j DROP", "INPUT -s 172.16.0.0/12 ! -i br-+ -j DROP"},
		"another subnet":                 {"INPUT -s 172.17.0.0/16 -j ACCEPT", "INPUT ! -s 192.168.0.0/16 -j DROP"},
		"all bridges":                    {"INPUT -i br-+ -j ACCEPT"},
		"logging":                        {"INPUT -s 172.16.0.0/12 -j LOG", "ufw-user-input -s 172.16.0.0/12 -j ufw-user-logging-input"},
	} {
		if got := saved(rules...).Outdated([]Renumbering{shop}); len(got) > 0 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOutdatedFixes(t *testing.T) {
	t.Parallel()
	reused := shop
	reused.OldIsShared = true
	outside := shop
	outside.New.Subnet = netip.MustParsePrefix("10.99.0.0/16")
	for _, tt := range []struct {
		name    string
		changes []Renumbering
		rules   []string
		want    []string
	}{
		{
			"ufw admits Docker's range", []Renumbering{shop, blog},
			[]string{"ufw-user-input -s 172.16.0.0/12 -p tcp -m tcp --dport 80 -j ACCEPT", "ufw-user-input -s 172.16.0.0/12 -p udp -m udp --dport 80 -j ACCEPT"},
			[]string{"ufw allow from 10.79.240.0/20 to any port 80 && ufw allow from 10.79.224.0/20 to any port 80"},
		},
		{
			"a network outside the cluster's range", []Renumbering{outside},
			[]string{"ufw-user-input -s 172.16.0.0/12 -j ACCEPT"}, []string{"ufw allow from 10.99.0.0/16 to any"},
		},
		{
			"the gateway", []Renumbering{shop},
			[]string{"ufw-user-input -s 172.18.0.0/16 -d 172.18.0.1/32 -p tcp -m tcp --dport 5432 -j ACCEPT"},
			[]string{"ufw allow from 10.79.240.0/20 to 10.79.240.128 port 5432 proto tcp"},
		},
		{
			"a protection before a wider permission", []Renumbering{shop},
			[]string{"ufw-user-input -s 172.16.0.0/12 -j DROP", "ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT", "ufw-user-input -j DROP"},
			[]string{"ufw prepend deny from 10.79.240.0/20 to any"},
		},
		{
			"a copy behind a denial", []Renumbering{shop},
			[]string{"ufw-user-input -s 172.16.0.0/12 -j ACCEPT", "ufw-user-input -j DROP", "ufw-user-input -s 10.79.240.0/20 -j ACCEPT"},
			[]string{"ufw delete allow from 10.79.240.0/20 to any && ufw prepend allow from 10.79.240.0/20 to any"},
		},
		{
			"a rule for another port is no equivalent", []Renumbering{shop},
			[]string{"INPUT -s 172.18.0.0/16 -p tcp -m tcp --sport 20 -j ACCEPT", "INPUT -s 10.0.0.0/8 -p tcp -m tcp --sport 21 -j ACCEPT"},
			[]string{"iptables-nft -I INPUT 1 -s 10.79.240.0/20 -p tcp -m tcp --sport 20 -j ACCEPT"},
		},
		{
			"a rule with another rate is no equivalent", []Renumbering{shop},
			[]string{"INPUT -s 172.18.0.0/16 -m limit --limit 9/sec -j ACCEPT", "INPUT -s 10.0.0.0/8 -m limit --limit 1/min -j ACCEPT"},
			[]string{"iptables-nft -I INPUT 1 -s 10.79.240.0/20 -m limit --limit 9/sec -j ACCEPT"},
		},
		{
			"between two networks", []Renumbering{shop, blog},
			[]string{"DOCKER-USER -s 172.18.0.0/16 -d 172.19.0.0/16 -j DROP"},
			[]string{"iptables-nft -I DOCKER-USER 1 -s 10.79.240.0/20 -d 10.79.224.0/20 -j DROP"},
		},
		{
			"the bridge, and the last rule first", []Renumbering{shop},
			[]string{"INPUT -i br-0123456789ab -p udp -j ACCEPT", `INPUT -s 172.18.0.0/16 -m comment --comment "it's $x" -j DROP`},
			[]string{`iptables-nft -I INPUT 2 -s 10.79.240.0/20 -m comment --comment 'it'"'"'s $x' -j DROP`, "iptables-nft -I INPUT 1 -i br-st1111 -p udp -j ACCEPT"},
		},
		{
			"a negation", []Renumbering{shop},
			[]string{"INPUT ! -s 172.16.0.0/12 -p tcp -j DROP"},
			[]string{"iptables-nft -R INPUT 1 -m iprange '!' --src-range 10.79.240.0-10.79.255.255 '!' -s 172.16.0.0/12 -p tcp -j DROP"},
		},
		{
			"a mark for a VPN", []Renumbering{shop},
			[]string{"mangle:PREROUTING -s 172.18.0.0/16 -j MARK --set-xmark 0x1/0xffffffff", "mangle:PREROUTING -s 10.0.0.0/8 -j MARK --set-xmark 0x2/0xffffffff"},
			[]string{"iptables-nft -t mangle -I PREROUTING 1 -s 10.79.240.0/20 -j MARK --set-xmark 0x1/0xffffffff"},
		},
		{
			"a source of a firewalld zone", []Renumbering{shop},
			[]string{"INPUT_ZONES -s 172.16.0.0/12 -g IN_trusted", "FORWARD_ZONES -s 172.16.0.0/12 -g FWD_trusted", "FWD_trusted_allow -d 172.16.0.0/12 -j ACCEPT"},
			[]string{"firewall-cmd --permanent --zone=trusted --add-source=10.79.240.0/20 && firewall-cmd --zone=trusted --add-source=10.79.240.0/20"},
		},
		{
			"a permission between two denials", []Renumbering{shop},
			[]string{"ufw-user-input -p tcp -m tcp --dport 5432 -j DROP", "ufw-user-input -s 172.16.0.0/12 -j ACCEPT", "ufw-user-input -p tcp -m tcp --dport 3306 -j DROP"},
			[]string{"with the rule's number in `ufw status numbered`: ufw insert NUMBER allow from 10.79.240.0/20 to any"},
		},
		{
			"a copy would overtake a denial", []Renumbering{shop},
			[]string{"INPUT -s 10.0.0.0/8 -j DROP", "INPUT -p tcp -m tcp --dport 5432 -j DROP", "INPUT -s 172.16.0.0/12 -j ACCEPT"}, []string{"edit"},
		},
		{
			"the copy of a denial behind a permission", []Renumbering{shop},
			[]string{"ufw-user-input -s 172.16.0.0/12 -j DROP", "ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT", "ufw-user-input -s 10.79.240.0/20 -j DROP"},
			[]string{"ufw delete deny from 10.79.240.0/20 to any && ufw prepend deny from 10.79.240.0/20 to any"},
		},
		{
			"a fix that shifts another rule comes last", []Renumbering{shop},
			[]string{"INPUT -s 10.0.0.0/8 -p udp -j DROP", "INPUT ! -d 172.16.0.0/12 -p tcp -j DROP", "INPUT -s 172.16.0.0/12 -p udp -j ACCEPT"},
			[]string{
				"iptables-nft -R INPUT 2 -m iprange '!' --dst-range 10.79.240.0-10.79.255.255 '!' -d 172.16.0.0/12 -p tcp -j DROP",
				"iptables-nft -I INPUT 1 -s 10.79.240.0/20 -p udp -j ACCEPT",
			},
		},
		{"one container", []Renumbering{shop}, []string{"ufw-user-forward -d 172.18.0.2/32 -p tcp -m tcp --dport 80 -j ACCEPT"}, []string{"edit"}},
		{"a copy would drop everything", []Renumbering{shop}, []string{"INPUT ! -s 172.18.0.0/16 -i br-0123456789ab -j DROP"}, []string{"edit"}},
		{"a container of the subnet's next user", []Renumbering{reused}, []string{"ufw-user-forward -d 172.18.0.2/32 -j ACCEPT"}, nil},
	} {
		if diff := cmp.Diff(tt.want, fixes(saved(tt.rules...).Outdated(tt.changes))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
