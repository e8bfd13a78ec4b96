package check

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// denying drops all input but what the rules accept.
func denying(rules ...string) func(*Facts) {
	return iptablesRules("*filter\n:INPUT DROP [0:0]\n" + strings.Join(append(rules, "COMMIT\n"), "\n"))
}

const openTCP, openUDP = "-A INPUT -p tcp -m tcp --dport 9640 -j ACCEPT", "-A INPUT -p udp -m udp --dport 9640 -j ACCEPT"

// TestClosedToNewNodes: one fix opens both protocols for every source.
func TestClosedToNewNodes(t *testing.T) {
	t.Parallel()
	const openLAN = "-A INPUT -s 192.0.2.0/24 -j ACCEPT"
	for name, tt := range map[string]struct {
		advertised string
		rules      []string
		tcp, udp   bool
	}{
		"closed":                  {"192.0.2.1:9640", nil, true, true},
		"only TCP is open":        {"192.0.2.1:9640", []string{openTCP}, false, true},
		"open":                    {"192.0.2.1:9640", []string{openTCP, openUDP}, false, false},
		"public, open to its LAN": {"192.0.2.1:9640", []string{openLAN}, true, true},
		"private, open to it":     {"10.0.0.1:9640", []string{openLAN}, false, false},
	} {
		f := healthy()
		f.Server, f.TunnelPort, f.Advertised = true, 9640, netip.MustParseAddrPort(tt.advertised)
		denying(tt.rules...)(&f)
		got, closed := f.ClosedToNewNodes()
		if closed != (tt.tcp || tt.udp) || strings.Contains(got.Message, "9640/tcp") != tt.tcp || strings.Contains(got.Mend, "-p udp") != closed || strings.Contains(got.Mend, "-s ") {
			t.Errorf("%s: %t, %+v", name, closed, got)
		}
	}
}

func TestPeersFixOpensTunnel(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.TunnelPort = 51820
	denying()(&f)
	if found := evaluate(f); len(found) != 1 || !strings.Contains(found[0].Mend, "-p tcp --dport 9640") || !strings.Contains(found[0].Mend, "-p udp --dport 51820") {
		t.Errorf("%+v", found)
	}
}

func TestClientPaths(t *testing.T) {
	t.Parallel()
	const containersDNS, clientsDNS = "-A INPUT -i stellar0 -j ACCEPT", "-A INPUT -i wg0 -j ACCEPT"
	for name, tt := range map[string]struct {
		change    func(*Facts)
		connected bool
		want      []string
	}{
		"open":                     {denying(openTCP, openUDP, containersDNS, clientsDNS), false, nil},
		"queries":                  {denying(openTCP, openUDP, containersDNS), true, []string{cause.DNSUnreachable}},
		"handshakes":               {denying(openTCP, containersDNS, clientsDNS), false, []string{cause.UDPFiltered}},
		"connected in spite of it": {denying(openTCP, containersDNS, clientsDNS), true, nil},
		"forwarding":               {iptablesRules("*filter\n:FORWARD ACCEPT [0:0]\n-A FORWARD -i wg0 -j DROP\nCOMMIT\n"), true, []string{cause.ForwardDrop}},
	} {
		f := healthy()
		f.Tunnel, f.TunnelPort, f.DNS = "wg0", 9640, f.Gateway
		onHost(&f).AddLink("wg0", "wireguard", macX)
		f.Clients = []Client{{Name: "laptop", Addr: netip.MustParseAddr("172.16.0.9"), Connected: tt.connected}}
		tt.change(&f)
		if got := codesOf(evaluate(f)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
