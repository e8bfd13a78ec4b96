package reach

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

func TestJudge(t *testing.T) {
	t.Parallel()
	now := time.Now()
	at := netip.MustParseAddrPort("198.51.100.2:9640")
	tunnelled := routes.Peer{Node: "b", Path: routes.Tunnel}
	near := routes.Peer{Node: "near", Path: routes.Direct, SameLAN: true}
	contact := func(age time.Duration, tries int) []tunnel.Contact {
		c := tunnel.Contact{Node: "b", Endpoint: at, Tries: tries}
		if age > 0 {
			c.Handshake = now.Add(-age)
		}
		return []tunnel.Contact{c}
	}
	relayed := routes.Peer{Node: "b", Path: routes.Relay}
	seen := func(path routes.Path, state monitor.State, relayDown bool) map[string]monitor.Peer {
		return map[string]monitor.Peer{"b": {Path: string(path), State: state, Unanswered: 9, Relay: "r", RelayDown: relayDown}}
	}
	answered := func(ago time.Duration) map[string]monitor.Peer {
		return map[string]monitor.Peer{"b": {Path: string(routes.Tunnel), State: monitor.Alive, RTT: time.Millisecond, Silence: ago}}
	}
	for _, tt := range []struct {
		name string
		in   known
		want string // codes and subjects
		says string
	}{
		{name: "all on one link", in: known{peers: []routes.Peer{near}, lack: tunnel.ErrUnsupported}},
		{name: "answers", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Minute, 0)}},
		{name: "new", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 1)}},
		{name: "silent", in: known{peers: []routes.Peer{tunnelled, near}, contacts: contact(0, 9)}, want: "udp-filtered b", says: "198.51.100.2:9640"},
		{name: "silent since long", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Hour, 9)}, want: "udp-filtered b"},
		{name: "blocked after a handshake", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Second, 0), monitored: seen(routes.Tunnel, monitor.Dead, false)}, want: "udp-filtered b"},
		{name: "its firewall drops probes", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Second, 0), monitored: seen(routes.Tunnel, monitor.Unknown, false)}},
		{name: "it never calls", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 0), monitored: seen(routes.Tunnel, monitor.Unknown, false)}, want: "udp-filtered b"},
		{name: "alive on its former path", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 9), monitored: seen(routes.Direct, monitor.Alive, false)}, want: "udp-filtered b"},
		{name: "alive before it took the tunnel", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 9), monitored: seen(routes.Tunnel, monitor.Alive, false)}, want: "udp-filtered b"},
		{name: "handshakes fail since the last probe", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 9), monitored: answered(20 * time.Second)}, want: "udp-filtered b"},
		{name: "it has just returned", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(0, 9), monitored: answered(time.Second)}},
		{name: "silent behind the relay", in: known{peers: []routes.Peer{relayed}, monitored: seen(routes.Relay, monitor.Dead, false)}, want: "udp-filtered b", says: "relay r"},
		{name: "behind a dead relay", in: known{peers: []routes.Peer{relayed}, monitored: seen(routes.Relay, monitor.Dead, true)}},
		{name: "nobody's", in: known{peers: []routes.Peer{{Node: "b", Path: routes.Tunnel, Quarantined: true}}, contacts: contact(0, 9)}},
		{name: "no module here", in: known{peers: []routes.Peer{{Node: "b", Path: routes.Direct, Why: routes.WhyNoTunnel}}, lack: tunnel.ErrUnsupported}, want: "wireguard self", says: "no tunnel to b"},
		{name: "no module there", in: known{peers: []routes.Peer{{Node: "b", Path: routes.Direct, Why: routes.WhyNoTunnel}}}, want: "wireguard b", says: "node b has no WireGuard"},
		{name: "all is to be encrypted, and one cannot", in: known{peers: []routes.Peer{{Node: "b", Path: routes.NoPath, SameLAN: true}}}, want: "wireguard b"},
		{name: "port taken", in: known{peers: []routes.Peer{tunnelled}, trouble: fmt.Errorf("UDP port 9640 is %w", tunnel.ErrPortTaken), contacts: contact(0, 9)}, want: "port-taken self", says: "9640"},
		{name: "port taken at the start", in: known{peers: []routes.Peer{{Node: "b", Path: routes.Direct, Why: routes.WhyNoTunnel}}, lack: fmt.Errorf("UDP port 9640 is %w", tunnel.ErrPortTaken)}, want: "port-taken self"},
		{name: "interface of another kind", in: known{peers: []routes.Peer{tunnelled}, trouble: errors.New("interface stellar-wg is not a WireGuard device")}, want: "wireguard self", says: "not a WireGuard device"},
		{name: "a copied machine", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Minute, 0), unknown: fmt.Errorf("%w: b has this tunnel key", ipam.ErrInvalid)}, want: "tunnel-key self", says: "wireguard.key"},
		{name: "no leader yet", in: known{peers: []routes.Peer{tunnelled}, contacts: contact(time.Minute, 0), unknown: errors.New("no leader")}},
		{name: "a peer joins under encrypt", in: known{peers: []routes.Peer{{Node: "b", Path: routes.NoPath}}, encrypt: true}},
		{name: "it has no WireGuard", in: known{peers: []routes.Peer{{Node: "b", Path: routes.NoPath}}, encrypt: true, overdue: map[string]peerPath{"b": {}}}, want: "wireguard b", says: "encrypt=always"},
		{name: "this node joins under encrypt", in: known{peers: []routes.Peer{{Node: "b", Path: routes.NoPath}}, encrypt: true, keyless: true}, want: "tunnel-key self"},
		{name: "no relay", in: known{peers: []routes.Peer{{Node: "b", Path: routes.NoPath, Why: routes.WhyNoRelay}}}, want: "no-relay b", says: "with a public address"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.in.self, tt.in.port, tt.in.now = "self", 9640, now
			var got, text []string
			for _, f := range tt.in.judge() {
				got, text = append(got, f.Code+" "+f.Subject), append(text, f.Message+" "+f.Mend)
				if f.Mend == "" || cause.KindOf(f.Code).Code == "" {
					t.Errorf("%+v has no place or no next step", f)
				}
			}
			if strings.Join(got, ", ") != tt.want || !strings.Contains(strings.Join(text, "\n"), tt.says) {
				t.Errorf("%q %q, want %q %q", got, text, tt.want, tt.says)
			}
		})
	}
}
