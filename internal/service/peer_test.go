package service

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
)

func TestSilentAgent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		peer        monitor.Peer
		ending, fix string
	}{
		{"agent stopped", monitor.Peer{State: monitor.Alive}, "does not answer", cause.FixPeerAgent("home")},
		{"machine off", monitor.Peer{State: monitor.Dead}, "neither does its machine", cause.FixPeer("home")},
		{"relay off", monitor.Peer{State: monitor.Dead, Relay: "server", RelayDown: true}, "its relay server", cause.FixPeer("server")},
		{"never heard", monitor.Peer{State: monitor.Unknown}, "does not answer", cause.FixPeer("home")},
	} {
		if got := SilentAgent("home", tt.peer); !strings.HasSuffix(got.Message, tt.ending) || got.Mend != tt.fix {
			t.Errorf("%s: got %+v, want a message that ends with %q and the fix %q", tt.name, got, tt.ending, tt.fix)
		}
	}
}
