package zone

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// TestReplicaChoice checks which replicas DNS returns. Each case sets the states of two replicas on different machines.
// The listing from Zone.Entries must agree with the DNS answer.
func TestReplicaChoice(t *testing.T) {
	t.Parallel()
	const first, second, both = "172.16.0.2", "172.16.0.3", "172.16.0.2 172.16.0.3"
	for _, tt := range []struct{ first, second, want string }{
		{"healthy", "healthy", both},
		{"unhealthy", "stopped", first},
		{"dead", "stopped", first},
		{"dead unhealthy", "stopped", first},
		{"unhealthy", "healthy", second},
		{"healthy", "dead", first},
		{"unhealthy", "unhealthy", both},
		{"dead", "dead unhealthy", both},
		{"dead", "unhealthy", second},
		{"unreachable", "unhealthy", second},
		{"unreachable", "dead", first},
		{"draining", "unhealthy", first},
		{"draining", "healthy", second},
		{"draining", "draining", both},
		{"label-fails", "stopped", ""},
		{"label-fails dead", "stopped", ""},
		{"label-fails", "unhealthy", second},
		{"label-fails", "label-passes dead", second},
	} {
		z, peers := zoneOfHosts(), monitor.Snapshot{}
		var u Update
		for at, state := range map[string]string{first: tt.first, second: tt.second} {
			is := func(word string) bool { return strings.Contains(state, word) }
			h := Host{Addr: addr(at), Network: "default", Node: ipam.NodeID(at), Name: "c", Services: []string{"web"}, Unready: is("unhealthy") || is("label-fails")}
			if is("label") {
				h.Port = 80
			}
			if is("dead") || is("unreachable") {
				peers[h.Node] = monitor.Peer{State: monitor.Dead, RelayDown: is("unreachable")}
			}
			if !is("stopped") {
				u.Hosts = append(u.Hosts, h)
			}
			u.Machines = append(u.Machines, Machine{ID: h.Node, Name: AddrLabel(h.Addr), Leaving: is("draining")})
		}
		z.Apply(u)
		z.SetPeers(peers)
		var listed []string
		for _, e := range z.Entries() {
			if e.Source == "service" && e.State == answered {
				listed = append(listed, e.Value)
			}
		}
		if got := askDefault(z, "web"); got != tt.want || strings.Join(listed, " ") != tt.want {
			t.Errorf("%s and %s: the answer is %q and the list has %v, want %q", tt.first, tt.second, got, listed, tt.want)
		}
	}
}
