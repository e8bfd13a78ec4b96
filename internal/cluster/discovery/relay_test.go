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
