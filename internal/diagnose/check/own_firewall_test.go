package check

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
)

// withUFW installs ufw's default rules, and the user's rules in the given order.
func withUFW(t *testing.T, rules ...string) func(*Facts) {
	t.Helper()
	defaults, err := os.ReadFile("../../linux/firewall/testdata/ufw.txt")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.TrimSuffix(string(defaults), "COMMIT\n")
	for _, rule := range rules {
		text += "-A ufw-user-input " + rule + "\n"
	}
	return iptablesRules(text + "COMMIT\n")
}

// serverOf returns the facts of a public server whose tunnel to a peer behind a NAT is down.
func serverOf(home Peer) Facts {
	home.Name, home.BehindNAT, home.Asked, home.Tunnel, home.Monitor.State = "home", true, true, true, monitor.Dead
	return Facts{
		Node: "server", Member: true, Address: netip.MustParseAddrPort("192.0.2.1:9640"), TunnelPort: 9640, Uplinks: []string{"eth0"},
		Peers: []Peer{home}, Tunnels: []cause.Finding{{Code: cause.UDPFiltered, Subject: "home", Message: "silent", Mend: "open it"}},
	}
}

// TestServerInspectsOwnFirewall checks what a server behind ufw says of a home that it does not hear.
func TestServerInspectsOwnFirewall(t *testing.T) {
	t.Parallel()
	const (
		tcp, udp = "-p tcp -m tcp --dport 9640 -j ACCEPT", "-p udp -m udp --dport 9640 -j ACCEPT"
		old, now = "-s 198.51.100.7/32 ", "-s 198.51.100.8/32 "
		off      = "peer-unreachable home"
		policy   = "port-filtered iptables-nft chain INPUT (ufw)"
		ban      = "port-filtered iptables-nft chain ufw-user-input"
	)
	const open = "ufw allow 9640"
	exempt := func(address string) string { return "ufw prepend allow from " + address + " to any port 9640" }
	oldAddress, newAddress := netip.MustParseAddr("198.51.100.7"), netip.MustParseAddr("198.51.100.8")
	unknown, known := Peer{Silent: "no connection"}, Peer{Silent: "no connection", From: oldAddress}
	moved := Peer{Silent: "no connection", From: oldAddress, Calling: newAddress}
	for _, tt := range []struct {
		name      string
		home      Peer
		rules     []string
		want, fix string
	}{
		{"closed, and the address is unknown", unknown, nil, policy, open},
		{"closed, and the address may be outdated", known, nil, policy, open},
		{"only TCP is closed", known, []string{udp}, policy, open},
		{"only UDP is closed", Peer{}, []string{tcp}, "udp-filtered iptables-nft chain INPUT (ufw)", open},
		{"the last address is banned", known, []string{old + "-j DROP", tcp, udp}, ban, exempt("198.51.100.7")},
		{"the new address is banned", moved, []string{now + "-j DROP", tcp, udp}, ban, exempt("198.51.100.8")},
		{"banned and closed", known, []string{old + "-j DROP"}, ban, exempt("198.51.100.7") + " && " + open},
		{"only the old address is allowed", moved, []string{old + tcp, old + udp}, policy, open},

		{"off", known, []string{tcp, udp}, off, ""},
		{"off, and its address is allowed", known, []string{old + tcp, old + udp}, off, ""},
		{"off, and an unknown address is allowed", unknown, []string{old + tcp, old + udp}, off, ""},
		{"off, and another address is banned", known, []string{now + "-j DROP", tcp, udp}, off, ""},
		{"off, and an unknown address is banned", unknown, []string{now + "-j DROP", tcp, udp}, off, ""},
		{"off, and UDP is closed", known, []string{tcp}, off, ""},
		{"only the old address is banned", moved, []string{old + "-j DROP", tcp, udp}, off, ""},
		{"the provider drops UDP", Peer{From: oldAddress}, []string{tcp, udp}, "udp-filtered home", ""},
	} {
		f := serverOf(tt.home)
		withUFW(t, tt.rules...)(&f)
		found := evaluate(f)
		if got := strings.Join(codes(found), ", "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			continue
		}
		if tt.fix != "" && (found[0].Mend != tt.fix || !strings.Contains(found[0].Message, "node home")) {
			t.Errorf("%s: got %+v, want the fix %q", tt.name, found[0], tt.fix)
		}
	}
}

// TestEachBanIsNamed bans two of three peers by separate rules.
func TestEachBanIsNamed(t *testing.T) {
	t.Parallel()
	f := healthy()
	for name, from := range map[string]string{"c": "198.51.100.7", "d": "198.51.100.8"} {
		f.Peers = append(f.Peers, Peer{Name: name, BehindNAT: true, Asked: true, Silent: "no connection", From: netip.MustParseAddr(from)})
	}
	iptablesRules("*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -s 198.51.100.7/32 -j DROP\n-A INPUT -s 198.51.100.8/32 -j DROP\nCOMMIT\n")(&f)
	if got := codesOf(evaluate(f)); !slices.Equal(got, []string{cause.PortFiltered, cause.PortFiltered}) {
		t.Errorf("got %v", got)
	}
}

// TestCaptureOnlyIfNeeded checks that nobody waits for handshakes while the firewall admits every source.
func TestCaptureOnlyIfNeeded(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]bool{"-s 198.51.100.8/32 -j DROP": true, "-s 198.51.100.8/32 -p tcp -m tcp --dport 22 -j DROP": false} {
		f := serverOf(Peer{Silent: "no connection"})
		withUFW(t, rule, "-p tcp -m tcp --dport 9640 -j ACCEPT", "-p udp -m udp --dport 9640 -j ACCEPT")(&f)
		if got := f.uncertainCallers(); (got != nil) != want {
			t.Errorf("%s: got %v", rule, got)
		}
	}
}
