package reach

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

// distrust stores encrypt=auto. The fixture's link has public addresses.
func (f *fixture) distrust() { f.do(ipam.SetEncrypt{Value: ipam.EncryptAuto}) }

// findings returns what this node reports while the tunnel to b has no handshake.
func (f *fixture) findings() []cause.Finding {
	return known{peers: f.update().Peers, contacts: []tunnel.Contact{{Node: "b"}}, now: f.now, overdue: f.applied.overdue(f.now)}.judge()
}

func TestPublicLinkFailsClosed(t *testing.T) {
	f := newFixture(t)
	f.distrust()
	f.want("b", "direct")
	if found := f.findings(); len(found) > 0 {
		t.Errorf("during the grace period: %+v", found)
	}
	f.after(f.applied.nextDeadline(f.now).Sub(f.now))
	f.want("b", "tunnel out in")
	if found := f.findings(); len(found) != 1 || found[0].Code != cause.UDPFiltered {
		t.Errorf("without a handshake: %+v", found)
	}
	f.do(ipam.SetEncrypt{Value: ipam.EncryptRemote})
	f.want("b", "direct")
}

func TestPublicLinkGraceEndsWithAgent(t *testing.T) {
	f := newFixture(t)
	f.distrust()
	f.want("b", "direct")
	if !f.applied.endGrace(f.now) || len(f.applied.tunnelOnly(f.now).To) == 0 {
		t.Error("plain packets stay allowed after the agent's end")
	}
	f.restart()
	f.complete = false
	f.want("b", "tunnel out in")
}

func TestPublicPeerWithoutWireGuard(t *testing.T) {
	f := newFixture(t)
	f.distrust()
	f.alive["b"] = true
	f.want("b", "tunnel")
	f.confirm("b")
	beforeJoin := len(f.log)
	f.join("c")
	f.want("c", "none out in")
	f.after(graceTime)
	found := f.findings()
	if len(found) != 1 || found[0].Code != cause.WireGuard || !strings.Contains(found[0].Message, "public addresses") {
		t.Errorf("got %+v, want the missing WireGuard of c", found)
	}

	// After a reboot without a leader, the replica may lack the setting.
	f.log = slices.Delete(f.log, beforeJoin-1, beforeJoin)
	f.replay(len(f.log))
	f.restart()
	f.complete = false
	f.want("c", "none out in")
}

func TestPublicNodeUsesNoRouter(t *testing.T) {
	f := newFixture(t)
	f.router("a", "192.0.2.254")
	f.router("b", "192.0.2.254")
	f.want("b", "router")
	f.distrust()
	f.update()
	f.after(5 * time.Second)
	f.want("b", "tunnel out in")
	if router := f.update().Router; router != (netip.Addr{}) {
		t.Errorf("plain packets still go to %s", router)
	}
}

func TestDefaultAfterUpgrade(t *testing.T) {
	f := newFixture(t)
	wantCheck := func(problem, fix string) {
		t.Helper()
		checks := upgradeChecks(f.state, nodeID("a"), 9640)
		if len(checks) != 1 || !strings.Contains(checks[0].Problem, problem) || !strings.Contains(checks[0].Fix, fix) {
			t.Errorf("got %+v, want %q and %q", checks, problem, fix)
		}
	}
	upgrade := func(name string) {
		f.do(ipam.UpdateNode{Node: nodeID(name), Address: linkOf(name).String() + ":9640", Version: ipam.VersionOf("2")})
	}
	upgrade("a")
	if _, pending := PendingDefault(f.state); pending {
		t.Error("the default is due while b is old")
	}
	wantCheck("until all nodes are upgraded", "upgrade Stellar on b")

	upgrade("b")
	affected, pending := PendingDefault(f.state)
	if !pending || !slices.Equal(affected, []Pair{{"a", "b"}}) {
		t.Errorf("got %v, pending %t", affected, pending)
	}
	wantCheck("packets to b", "open 9640/udp")
	for name, tt := range map[string]struct {
		report api.TunnelReport
		want   bool
	}{
		"all answer":           {api.TunnelReport{}, true},
		"the tunnel is silent": {api.TunnelReport{Pairs: []api.TunnelProbe{{Node: "a", Peer: "b"}}}, false},
		"an agent is silent":   {api.TunnelReport{Silent: []api.SilentNode{{Node: "b"}}}, false},
		"another node is down": {api.TunnelReport{Pairs: []api.TunnelProbe{{Node: "a", Peer: "z"}}, Silent: []api.SilentNode{{Node: "z"}}}, true},
	} {
		if got := TunnelsAnswer(affected, tt.report); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}

	f.join("c")
	upgrade("c")
	wantCheck("node c has no WireGuard", "modprobe wireguard")

	f.do(ipam.SetEncrypt{Value: ipam.EncryptRemote})
	if _, pending := PendingDefault(f.state); pending || upgradeChecks(f.state, nodeID("a"), 9640) != nil {
		t.Error("the operator's choice does not end the upgrade")
	}
}
