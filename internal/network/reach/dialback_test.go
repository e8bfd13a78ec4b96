package reach

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// TestDialBacks: a LAN is listed after repeated failures only, and stays listed until a dial-back succeeds.
func TestDialBacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		home := otherLAN{id: string(nodeID("c")), members: []ipam.Node{{Name: "off"}, {Name: "c"}}}
		var reaches bool
		var askErr error
		var listed ipam.LANs
		ask := func(_ context.Context, m ipam.Node) (bool, error) {
			if m.Name == "off" {
				return false, errors.New("no answer")
			}
			return reaches, askErr
		}
		d := dialBacks{ask: ask}
		expect := func(when string, after time.Duration, want bool, lans ...otherLAN) {
			t.Helper()
			for end := time.Now().Add(after); time.Now().Before(end); time.Sleep(dialBackPause) {
				listed, _ = d.step(t.Context(), lans, listed)
			}
			if got := listed.Contains(home.id); got != want {
				t.Fatalf("%s: listed is %t, want %t", when, got, want)
			}
		}
		connected := home
		connected.connected = true
		expect("while a tunnel works", time.Hour, false, connected)
		askErr = errors.New("no answer")
		expect("while nobody answers", time.Hour, false, home)
		askErr, d = nil, dialBacks{ask: ask}
		expect("after one failure", 2*dialBackPause, false, home)
		expect("after more failures", time.Minute, true, home)
		expect("while a tunnel that this node has started works", time.Hour, true, connected)
		askErr, d = errors.New("no answer"), dialBacks{ask: ask}
		expect("after a restart", time.Hour, true, home)
		askErr, reaches = nil, true
		expect("after a success", 2*retestMax, false, home)
		reaches = false
		expect("after new failures", 2*retestReached, true, home)
		expect("after the LAN is gone", dialBackPause, false)
	})
}

// TestWhoIsDialledBack: only a dialable node with a private address asks, and only once all members can read the result.
func TestWhoIsDialledBack(t *testing.T) {
	f := newFixture(t)
	register := func(name, address string, version ipam.Version) {
		f.do(ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: address + ":9640", Version: version, Mode: ipam.ModeBridge})
	}
	expect := func(when, name string, want bool) {
		t.Helper()
		if got := needsDialBacks(f.state, nodeID(name)); got != want {
			t.Errorf("%s: %s asks: %t, want %t", when, name, got, want)
		}
	}
	current := ipam.VersionOf("test")
	register("a", "192.0.2.1", current)
	register("b", "192.168.1.12", current)
	register("c", "192.168.1.13", "v1 (level 9)")
	f.facts("c", nodeID("c"), true)
	expect("beside an older member", "b", false)
	register("c", "192.168.1.13", current)
	expect("with a private address", "b", true)
	expect("with a public address", "a", false)
	expect("behind a NAT", "c", false)

	if lans := lansToTest(f.state, nodeID("b"), map[string]bool{"c": true}); len(lans) != 1 || !lans[0].connected {
		t.Errorf("b has a session with c, and tests %+v", lans)
	}
	f.facts("a", nodeID("a"), false)
	if lans := lansToTest(f.state, nodeID("b"), map[string]bool{"a": true}); len(lans) != 2 || lans[0].connected {
		t.Errorf("b has a session with the public node a, and tests %+v", lans)
	}
}
