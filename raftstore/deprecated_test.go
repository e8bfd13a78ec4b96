package raftstore

import (
	"testing"

	"stellar.io/stellar/ipam"
)

func TestDeprecatedViewAndWatch(t *testing.T) { simulate(t, testDeprecatedViewAndWatch) }

func testDeprecatedViewAndWatch(t *testing.T) {
	cfg := testConfig(t.TempDir())
	mustInit(t, cfg)
	r := mustRun(t, cfg)
	var name string
	changed := r.ViewAndWatch(func(st *ipam.State) {
		n, _ := st.Node(testNode)
		name = n.Name
	})
	if name != "a" {
		t.Errorf("fn saw node %q, want a", name)
	}
	select {
	case <-changed:
		t.Fatal("channel is closed before a change")
	default:
	}
	mustPropose(t, r.Store, ipam.Envelope{Commands: []ipam.Command{bind(testSubnet(t, r.Store), 2, "web")}})
	select {
	case <-changed:
	default:
		t.Error("channel is open after a change")
	}
}
