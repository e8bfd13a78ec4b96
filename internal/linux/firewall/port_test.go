package firewall

import (
	"net/netip"
	"testing"
)

// TestForwardedPortRules checks which firewall rules are reported as blocking a client's SYN to a forwarded port, and
// which fix is suggested. The host ports 2222 and 2223 are forwarded to the container ports 22 and 23.
func TestForwardedPortRules(t *testing.T) {
	t.Parallel()
	const (
		chains = "*filter\n:FORWARD ACCEPT [0:0]\n:DOCKER-USER - [0:0]\n:ufw-user-input - [0:0]\n:ufw-user-forward - [0:0]\n-A FORWARD -j DOCKER-USER\n"
		syn    = "-A DOCKER-USER -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN "
	)
	packet := Packet{
		In: "eth0", Out: "br-st1", Src: netip.MustParseAddr("198.51.100.77"), Dst: netip.MustParseAddr("10.79.0.129"),
		Cluster: []netip.Prefix{netip.MustParsePrefix("10.64.0.0/12")}, Protocol: "tcp", Port: 22, Published: true, HostPorts: PortRange{2222, 2223}, Label: 94,
	}
	for _, tt := range []struct{ name, rules, fix string }{
		{"SYN is dropped", syn + "-j DROP", "iptables-nft -I DOCKER-USER 1 -p tcp -m conntrack --ctstate DNAT --ctorigdstport 2222:2223 -j ACCEPT"},
		{
			"a rule of ufw would open the neighbours", "-A DOCKER-USER -j ufw-user-forward\n" + syn + "-j DROP",
			"iptables-nft -I DOCKER-USER 2 -p tcp -m conntrack --ctstate DNAT --ctorigdstport 2222:2223 -j ACCEPT",
		},
		{"other packets are dropped", "-A DOCKER-USER -p tcp -m tcp ! --tcp-flags FIN,SYN,RST,ACK SYN -j DROP", ""},
		{"scans are dropped", "-A DOCKER-USER -p tcp -m tcp --tcp-flags FIN,SYN FIN,SYN -j DROP", ""},
		{"SYN has a rate limit", syn + "-m limit --limit 100/sec -j RETURN\n" + syn + "-j DROP", ""},
	} {
		var fix string
		for _, f := range ParseIptables("iptables-nft", chains+tt.rules+"\nCOMMIT\n").Judge(forward, packet) {
			if f.Certain {
				fix = f.Fix.Text
			}
		}
		if fix != tt.fix {
			t.Errorf("%s: got the fix %q, want %q", tt.name, fix, tt.fix)
		}
	}
}

func TestFixOpensAPortRange(t *testing.T) {
	t.Parallel()
	packet := Packet{In: "veth1", Src: netip.MustParseAddr("10.79.0.5"), Dst: netip.MustParseAddr("169.254.1.1"), Protocol: "udp", Port: 8000, LastPort: 8010}
	for chains, want := range map[string]string{
		":INPUT DROP [0:0]\n":                          "iptables-nft -A INPUT -s 10.79.0.5 -d 169.254.1.1 -p udp --dport 8000:8010 -j ACCEPT",
		":INPUT DROP [0:0]\n:ufw-user-input - [0:0]\n": "ufw allow from 10.79.0.5 to 169.254.1.1 port 8000:8010 proto udp",
	} {
		rules := ParseIptables("iptables-nft", "*filter\n"+chains+"COMMIT\n")
		if got := rules.Fix(Hook{Family: "ip", Name: "input"}, []Packet{packet}).Text; got != want {
			t.Errorf("got the fix %q, want %q", got, want)
		}
	}
}
