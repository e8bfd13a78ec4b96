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

// TestStoreWithoutEncrypt checks that the default is due only if it changes no path, and that the operator is asked otherwise.
func TestStoreWithoutEncrypt(t *testing.T) {
	f := newFixture(t)
	expect := func(when string, wantDue bool, wantChecks int) []api.Check {
		t.Helper()
		due, checks := DefaultIsDue(f.state), upgradeChecks(f.state, nodeID("a"), 9640)
		if due != wantDue || len(checks) != wantChecks {
			t.Fatalf("%s: the default is due: %t; the checks are %+v", when, due, checks)
		}
		return checks
	}
	warning := expect("on one public link", false, 1)[0]
	if !strings.Contains(warning.Problem, "packets to b") || !strings.Contains(warning.Fix, "stellar cluster set encrypt=auto") {
		t.Errorf("the warning is %+v", warning)
	}
	f.facts("a", nodeID("a"), false)
	f.facts("b", nodeID("b"), false)
	expect("at two sites", true, 0)
	f.do(ipam.SetEncrypt{Value: ipam.EncryptRemote})
	expect("after the operator's choice", false, 0)
}
