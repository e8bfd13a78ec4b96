package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestRelayIsChosenBeforeTheNodeIsUp: the leader's store runs before it has a lease allocator.
func TestRelayIsChosenBeforeTheNodeIsUp(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		self, err := membership.Load(membership.Options{Config: lone.Config(t), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		own := self.Registration()
		lone.Init(t, self.StoreConfig(), own)
		m := &membership.Member{Self: self}
		m.Store, _ = lone.Run(t, self.StoreConfig())
		lone.Propose(t, m.Store, ipam.SetFacts{Facts: ipam.Facts{Node: own.Node, Key: [32]byte{1}, Port: 9640}})
		for i, name := range []string{"b", "c"} {
			id := ipam.NodeID(strings.Repeat(name, 32))
			facts := ipam.Facts{Node: id, LAN: strings.Repeat(fmt.Sprint(i), 32), Key: [32]byte{2, byte(i)}, Port: 9640, Hidden: true}
			lone.Propose(t, m.Store, ipam.RegisterNode{Node: id, Name: name, Mode: ipam.ModeBridge, Version: own.Version}, ipam.SetFacts{Facts: facts})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*relayInterval)
		defer cancel()
		if err := New(m).keepRelay(ctx); err != nil {
			t.Fatal(err)
		}
		m.View(func(s *ipam.State) {
			if got := s.Setting(ipam.SettingRelay); got != string(own.Node) {
				t.Errorf("the relay is %q, want %s", got, own.Node)
			}
		})
	})
}

// TestBestRelay: a node that some LAN cannot dial is the relay only if no other node is usable.
func TestBestRelay(t *testing.T) {
	t.Parallel()
	c := relayChoice{open: []ipam.Node{{Name: "open"}}, limited: []ipam.Node{{Name: "limited"}}, hidden: []ipam.Node{{Name: "hidden"}}}
	for usable, want := range map[string]string{"open limited hidden": "open", "limited hidden": "limited", "hidden": ""} {
		got, found := c.best(func(m ipam.Node) bool { return strings.Contains(usable, m.Name) })
		if got.Name != want || found != (want != "") {
			t.Errorf("with %s usable, the relay is %q, want %q", usable, got.Name, want)
		}
	}
}
