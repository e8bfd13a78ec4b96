package reach

import (
	"testing"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

// fixtureCluster is a Cluster that can only read the state of a fixture.
type fixtureCluster struct {
	Cluster
	fixture *fixture
}

func (c fixtureCluster) View(read func(*ipam.State)) { read(c.fixture.state) }

func TestJoinWarnsOnlyIfATunnelIsNeeded(t *testing.T) {
	f := newFixture(t)
	f.router("a", "192.0.2.1")
	f.router("b", "192.0.2.1")
	w := &Ways{cfg: Config{Self: nodeID("a")}, cluster: fixtureCluster{fixture: f}, lack: tunnel.ErrUnsupported}
	if got := w.JoinWarnings(); len(got) != 0 {
		t.Errorf("got %q, although a router connects the nodes", got)
	}
	f.encrypt(ipam.EncryptAlways)
	if got := w.JoinWarnings(); len(got) != 1 {
		t.Errorf("got %q, want one warning with encrypt=always", got)
	}
}
