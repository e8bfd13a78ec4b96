package peerapi

import (
	"context"
	"fmt"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func TestHosts(t *testing.T) {
	c := serve(t, Handler(Config{
		Backend: &fakeBackend{}, Caller: func(context.Context) (Caller, bool) { return server, true },
		Hosts: func(caller ipam.NodeID, leaderless bool) ([]byte, error) {
			return fmt.Append(nil, caller, leaderless), nil
		},
	}))
	if got, err := c.Hosts(t.Context(), true); err != nil || string(got) != fmt.Sprint(beta, true) {
		t.Errorf("Hosts = %q, %v", got, err)
	}
	_, c = fixture(t, server, nil)
	if _, err := c.Hosts(t.Context(), false); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("Hosts of a node without endpoints: %v", err)
	}
}
