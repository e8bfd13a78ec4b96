package check

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
)

// TestEventsAtHome: what a node behind a NAT says of the only server, which is also the relay, and
// of a node in another home.
func TestEventsAtHome(t *testing.T) {
	t.Parallel()
	const server, home = 0, 1
	noLeader := func(f *Facts, closed bool) {
		f.Status = []api.Check{{Name: api.CheckLeader, State: api.Warn, Reason: "no leader answers"}}
		f.Peers[server].Silent, f.Peers[server].Closed, f.Peers[home].Silent = "no answer", closed, "no connection"
	}
	noTunnel := func(f *Facts, peer int) {
		f.Peers[peer].Monitor.State = monitor.Dead
		f.Tunnels = append(f.Tunnels, cause.Finding{Code: cause.UDPFiltered, Subject: f.Peers[peer].Name, Message: "silent", Mend: "open it"})
		if peer == server {
			f.Peers[home].Monitor.State, f.Peers[home].Monitor.RelayDown = monitor.Dead, true
		}
	}
	for _, tt := range []struct {
		name  string
		event func(*Facts)
		want  string
		says  []string
	}{
		{"healthy", func(*Facts) {}, "", nil},
		{"UDP is blocked", func(f *Facts) { noTunnel(f, server) }, "udp-filtered a", []string{"the relay to c"}},
		{"UDP is blocked in the other home", func(f *Facts) { noTunnel(f, home) }, "udp-filtered c", nil},
		{"TCP is blocked", func(f *Facts) { noLeader(f, true) }, "port-filtered a", []string{"192.0.2.1:9640", "no leader", "on node a: stellar check"}},
		{"this node's firewall rejects calls", func(f *Facts) {
			noLeader(f, false)
			iptablesRules("*filter\n:OUTPUT ACCEPT [0:0]\n-A OUTPUT -p tcp -m tcp --dport 9640 -j REJECT\nCOMMIT\n")(f)
		}, "port-filtered iptables-nft chain OUTPUT", []string{"192.0.2.1:9640", "-I OUTPUT 1"}},
		{"this node's firewall drops the server", func(f *Facts) {
			noLeader(f, true)
			iptablesRules("*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -s 192.0.2.1/32 -j DROP\nCOMMIT\n")(f)
		}, "port-filtered iptables-nft chain INPUT", []string{"192.0.2.1:9640"}},
		{"the server is silent, and this node has ufw's defaults", func(f *Facts) {
			noLeader(f, true)
			iptablesRules("*filter\n:INPUT DROP [0:0]\n-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\nCOMMIT\n")(f)
		}, "port-filtered a", nil},
		{"the server's agent is stopped, or a firewall rejects", func(f *Facts) { noLeader(f, false) }, "no-leader raft, agent-down a",
			[]string{"192.0.2.1:9640", "open that port", "bans this node's public address", "on node a: stellar check"}},
		{"the server is off, cut off or elsewhere", func(f *Facts) { noLeader(f, true); noTunnel(f, server) }, "peer-unreachable a, no-leader raft",
			[]string{"192.0.2.1:9640", "stellar cluster join ADDRESS", "the relay to c", "the firewall of node a closes the port or bans this node's public address"}},
		{"this node's firewall drops its handshakes", func(f *Facts) {
			noTunnel(f, server)
			f.TunnelPort, f.Peers[server].TunnelPort = 9640, 51820
			iptablesRules("*filter\n:OUTPUT ACCEPT [0:0]\n-A OUTPUT -p udp -j DROP\nCOMMIT\n")(f)
		}, "udp-filtered iptables-nft chain OUTPUT", []string{"-d 192.0.2.1 -p udp --dport 51820 -j ACCEPT"}},
		{"the server has booted without its agent", func(f *Facts) { noLeader(f, false); noTunnel(f, server) }, "no-leader raft, agent-down a", []string{"its tunnel is down"}},
		{"the other home has rebooted without a leader", func(f *Facts) {
			f.Status = []api.Check{{Name: api.CheckLeader, State: api.Warn, Reason: "no leader answers"}}
			noTunnel(f, home)
		}, "udp-filtered c, no-leader raft", []string{"if that node has rebooted"}},
		{"the other home's agent is stopped", func(f *Facts) { f.Peers[home].Silent = "no connection" }, "agent-down c", nil},
		{"the other home is off", func(f *Facts) { f.Peers[home].Silent = "no connection"; noTunnel(f, home) }, "peer-unreachable c", nil},
		{"the other home was off before this node booted", func(f *Facts) {
			f.Peers[home].Silent, f.Peers[home].Monitor = "no connection", monitor.Peer{State: monitor.Unknown, Unanswered: 4}
		}, "peer-unreachable c", nil},
		{"this node's firewall takes no connections", nft(9640), "", nil},
	} {
		f := Facts{Node: "b", Member: true, Address: netip.MustParseAddrPort("192.168.1.2:9640"), Uplinks: []string{"eth0"}, Peers: []Peer{
			{Name: "a", Address: netip.MustParseAddrPort("192.0.2.1:9640"), Server: true, Voter: true, Monitor: monitor.Peer{State: monitor.Alive}},
			{Name: "c", BehindNAT: true, Monitor: monitor.Peer{State: monitor.Alive, Relay: "a"}},
		}}
		for i := range f.Peers {
			f.Peers[i].Asked, f.Peers[i].Tunnel, f.Peers[i].CannotDial = true, true, true
		}
		tt.event(&f)
		found, text := Judge(f), ""
		for _, finding := range found {
			text += finding.Message + "\n" + finding.Mend + "\n"
		}
		if got := strings.Join(codes(found), ", "); got != tt.want || strings.Contains(text, "recover") || strings.Contains(text, "invalid") {
			t.Errorf("%s: %q, want %q:\n%s", tt.name, got, tt.want, text)
		}
		for _, want := range tt.says {
			if !strings.Contains(text, want) {
				t.Errorf("%s: no %q in:\n%s", tt.name, want, text)
			}
		}
	}
}

// TestClosedPortForHome: the advice opens the port for every source, because the address from which a home calls changes.
func TestClosedPortForHome(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Peers = []Peer{{Name: "b", BehindNAT: true, From: netip.MustParseAddr("198.51.100.7")}}
	nft(9640)(&f)
	if found := Judge(f); len(found) != 1 || found[0].Code != cause.PortFiltered || strings.Contains(found[0].Mend, "198.51.100.7") || found[0].Caveat.Effect == "" {
		t.Errorf("%+v", found)
	}
}

// TestSilentTunnelNamesOwnFirewall checks that the fix has a firewall command only if this host drops the handshakes.
func TestSilentTunnelNamesOwnFirewall(t *testing.T) {
	t.Parallel()
	for droppedPort, want := range map[string]bool{"9640": true, "123": false} {
		f := healthy()
		f.TunnelPort, f.Tunnels = 9640, []cause.Finding{{Code: cause.UDPFiltered, Subject: "b", Mend: "open it"}}
		iptablesRules("*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p udp -m udp --dport " + droppedPort + " -j DROP\nCOMMIT\n")(&f)
		if found := Judge(f); len(found) != 1 || strings.Contains(found[0].Mend, "-p udp --dport 9640") != want {
			t.Errorf("port %s is dropped: %+v", droppedPort, found)
		}
	}
}
