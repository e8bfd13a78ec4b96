package host

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"stellar.io/stellar/internal/linux/firewall"
)

const (
	banned, neighbour = "192.0.2.2", "192.0.2.3"
	// loadUFW installs ufw's default rules, with the agent's port open.
	loadUFW = "iptables-nft-restore <../../linux/firewall/testdata/ufw.txt; iptables-nft -A ufw-user-input -p tcp -m multiport --dports 80,9640 -j ACCEPT; "
)

// callDrop returns the certain finding for a call to the agent's port, or nil. A zero source stands for all sources.
func (s *site) callDrop(source netip.Addr) *firewall.Finding {
	s.t.Helper()
	rules, err := Filters(s.t.Context(), s.host.FD)
	if err == nil && source.IsValid() {
		err = s.host.Do(func() error { ResolveIPSets(&rules, []netip.Addr{source}); return nil })
	}
	if err != nil {
		s.t.Fatal(err)
	}
	call := firewall.Packet{In: "eth0", Src: source, Dst: netip.MustParseAddr("192.0.2.1"), Protocol: "tcp", Port: 9640}
	found := rules.Judge(firewall.Hook{Family: "ip", Name: "input"}, call)
	if i := slices.IndexFunc(found, func(f firewall.Finding) bool { return f.Certain }); i >= 0 {
		return &found[i]
	}
	return nil
}

// addIPSet creates an ipset with one prefix.
func (s *site) addIPSet(name, addr string, bits uint8) {
	s.t.Helper()
	err := s.host.Do(func() error {
		if err := netlink.IpsetCreate(name, "hash:net", netlink.IpsetCreateOptions{}); err != nil {
			return err
		}
		return netlink.IpsetAdd(name, &netlink.IPSetEntry{IP: net.ParseIP(addr).To4(), CIDR: bits})
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// TestBans bans a peer in the ways of fail2ban and CrowdSec. The finding must name the ban, and its fix must open only
// the agent's port.
func TestBans(t *testing.T) {
	t.Parallel()
	const nftSet = "set %s { type ipv4_addr; flags timeout; elements = { " + banned + " timeout 4h }; }; "
	set := func(name string) string { return strings.Replace(nftSet, "%s", name, 1) }
	for name, tt := range map[string]struct{ setup, where string }{
		"fail2ban with iptables": {
			"iptables-nft -N f2b-sshd; iptables-nft -I INPUT -p tcp -j f2b-sshd; iptables-nft -A f2b-sshd -j RETURN; iptables-nft -I f2b-sshd -s " + banned + " -j REJECT",
			"iptables-nft chain f2b-sshd (fail2ban)",
		},
		"fail2ban with nftables": {
			"nft 'table inet f2b-table { " + set("addr-set-sshd") + "chain f2b-chain { type filter hook input priority -1; meta l4proto { tcp } ip saddr @addr-set-sshd reject; }; }'",
			"nftables chain inet f2b-table f2b-chain (fail2ban)",
		},
		"CrowdSec with nftables": {
			"nft 'table ip crowdsec { " + set("crowdsec-blacklists") + "chain crowdsec-chain { type filter hook input priority -10; ip saddr @crowdsec-blacklists drop; }; }'",
			"nftables chain ip crowdsec crowdsec-chain (CrowdSec)",
		},
		"CrowdSec with an ipset, before ufw": {
			loadUFW + "iptables-nft -I INPUT -m set --match-set crowdsec-blacklists src -j DROP", "iptables-nft chain INPUT (CrowdSec)",
		},
		"ufw's before.rules": {loadUFW + "iptables-nft -I ufw-before-input -s " + banned + " -j DROP", "iptables-nft chain ufw-before-input"},
		"a verdict map": {
			"nft 'table ip own { map hosts { type ipv4_addr : verdict; elements = { " + banned + " : drop }; }; chain in { type filter hook input priority 0; ip saddr vmap @hosts; }; }'",
			"nftables chain ip own in",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.addIPSet("crowdsec-blacklists", banned, 32)
			s.host.Run(t, "sh", "-ec", tt.setup)
			for _, source := range []netip.Addr{netip.MustParseAddr(neighbour), {}} {
				if f := s.callDrop(source); f != nil {
					t.Errorf("the source %s is not banned, but: %+v", source, f)
				}
			}
			f := s.callDrop(netip.MustParseAddr(banned))
			if f == nil || f.Where != tt.where {
				t.Fatalf("got %+v, want a finding in %s", f, tt.where)
			}
			agent, web := flow{"agent", banned, "192.0.2.1:9640"}, flow{"web server", banned, "192.0.2.1:80"}
			if err := s.try(agent, false); err != nil {
				t.Error(err)
			}
			s.host.Run(t, "sh", "-ec", f.Fix.Text)
			if err := s.try(agent, true); err != nil {
				t.Errorf("after %s: %v", f.Fix.Text, err)
			}
			if err := s.try(web, false); err != nil {
				t.Errorf("after %s: %v", f.Fix.Text, err)
			}
			if f := s.callDrop(netip.MustParseAddr(banned)); f != nil {
				t.Errorf("still found: %+v", f)
			}
		})
	}
}

// TestOpenPortIsNoFinding opens the agent's port in ways that depend on more than the port.
func TestOpenPortIsNoFinding(t *testing.T) {
	t.Parallel()
	const ports = "map ports { type inet_service : verdict; elements = { 9640 : accept }; }; set flood { type ipv4_addr; flags dynamic; }; "
	nft := func(rules string) string {
		return "nft 'table ip own { " + ports + "chain in { type filter hook input priority 0; policy drop; ct state established accept; " + rules + "; }; }'"
	}
	const iptables = "iptables-nft -P INPUT DROP; iptables-nft -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT; iptables-nft -A INPUT -p tcp --dport 9640 "
	s, peer := newSite(t), flow{"agent", neighbour, "192.0.2.1:9640"}
	s.addIPSet("nodes", "192.0.2.0", 24)
	for _, setup := range []string{
		nft("tcp dport vmap @ports"),
		nft("tcp dport 9640 limit rate 100/second accept"),
		nft("tcp dport 9640 tcp flags syn accept"),
		nft("tcp dport 9640 tcp flags & (fin|syn|rst|ack) == syn accept"),
		nft("tcp dport 9640 add @flood { ip saddr limit rate over 100/second } drop; tcp dport 9640 accept"),
		nft("ip saddr 192.0.2.0/24 tcp dport 9640 accept"),
		iptables + "--syn -j ACCEPT",
		iptables + "-m limit --limit 100/second -j ACCEPT",
		iptables + "-m set --match-set nodes src -j ACCEPT",
		iptables + "-m set ! --match-set nodes src -j DROP; iptables-nft -A INPUT -p tcp -j ACCEPT",
	} {
		s.host.Run(t, "sh", "-ec", "nft flush ruleset; "+setup)
		if err := s.try(peer, true); err != nil {
			t.Errorf("%s: %v", setup, err)
		}
		for _, source := range []netip.Addr{netip.MustParseAddr(neighbour), {}} {
			if f := s.callDrop(source); f != nil {
				t.Errorf("%s: from %s: %+v", setup, source, f)
			}
		}
	}
}
