package cluster

import (
	"context"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/admin"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// withInterfaces is a machine on which containers have Stellar's interfaces.
type withInterfaces struct {
	idle
	leftovers []membership.Leftover
}

func (h withInterfaces) Leftovers(context.Context) ([]membership.Leftover, error) {
	return h.leftovers, nil
}

// TestJoinAfterMissedRemoval covers a node that never got the log entry of its own removal, as happens to a follower.
// The node's connected containers then still have their interfaces. `cluster join` must be able to reset the node,
// unless another kind of container would lose its network.
func TestJoinAfterMissedRemoval(t *testing.T) {
	t.Parallel()
	server := serveNode(t, "server", nil)
	connected, labelled := membership.Leftover{Interface: "veth1", Connected: true}, membership.Leftover{Interface: "veth2"}
	for _, tt := range []struct {
		name      string
		leftovers []membership.Leftover
		resets    bool
	}{
		{"empty", nil, true},
		{"connected", []membership.Leftover{connected}, true},
		{"labelled", []membership.Leftover{connected, labelled}, false},
	} {
		cfg := lone.Config(t)
		cfg.NodeName = tt.name
		home, err := Load(options(cfg), withInterfaces{leftovers: tt.leftovers})
		if err != nil {
			t.Fatal(err)
		}
		if err := home.certify(server.ca); err != nil {
			t.Fatal(err)
		}
		lone.Init(t, home.StoreConfig(), home.Registration())
		if err := home.Inspect(); err != nil {
			t.Fatal(err)
		}
		member := home.Registration()
		member.Mode = ipam.ModeBridge
		lone.Propose(t, server.p.Store, member, ipam.RemoveNode{Node: home.Identity().ID, Force: true})

		if _, err := home.Join(t.Context(), api.JoinSpec{Address: server.address}); api.CodeOf(err) != api.CodeConflict {
			t.Fatalf("%s: join before the reset: %v", tt.name, err)
		}
		started, err := home.Recovery.Reset(t.Context(), nil)
		refused := api.CodeOf(err) == api.CodeConflict
		if started != tt.resets || refused == tt.resets {
			t.Errorf("%s: Reset = %t, %v; want %t", tt.name, started, err, tt.resets)
		}
	}
}

// TestDeadSparesSuccessor checks that --dead does not remove a running node that has taken a removed node's name.
func TestDeadSparesSuccessor(t *testing.T) {
	t.Parallel()
	server := serveNode(t, "server", nil)
	nodes := admin.Backend{Ready: func() (*admin.Parts, error) { return server.p.AdminParts(), nil }}
	former := server.Registration()
	former.Mode, former.Role = ipam.ModeBridge, ipam.RoleNode
	former.Node, former.Name, former.MachineID, former.Address = ipam.NodeID(strings.Repeat("f", 32)), "home", "", "127.0.0.1:1"
	lone.Propose(t, server.p.Store, former, ipam.RemoveNode{Node: former.Node, Force: true, Dead: true})
	home := serveNode(t, "home", server).Identity().ID

	_, err := nodes.RemoveNode(t.Context(), api.NodeRemoval{Node: string(home), Force: true, Dead: true})
	if api.CodeOf(err) != api.CodeConflict || server.p.Node(home).Removed {
		t.Fatalf("the running node is declared dead: %v", err)
	}
	if _, err := nodes.RemoveNode(t.Context(), api.NodeRemoval{Node: string(home), Force: true}); err != nil {
		t.Fatal(err)
	}
	if r, err := nodes.RemoveNode(t.Context(), api.NodeRemoval{Node: string(home), Force: true, Dead: true}); err != nil || r.SubnetState != "free" {
		t.Errorf("end the quarantine: %+v, %v", r, err)
	}

	// A successor that does not answer can be declared dead.
	former.Node = ipam.NodeID(strings.Repeat("e", 32))
	lone.Propose(t, server.p.Store, former)
	if _, err := nodes.RemoveNode(t.Context(), api.NodeRemoval{Node: string(former.Node), Force: true, Dead: true}); err != nil {
		t.Error(err)
	}
}
