package recovery

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

var survivorID = ipam.NodeID(strings.Repeat("b", 32))

// renewed lets a restored server act on its pending renewal, and starts it again.
func renewed(t *testing.T, p testMember) testMember {
	t.Helper()
	if len(p.renewals) == 0 {
		t.Fatal("the server has not asked for a new ID")
	}
	var err error
	if p.TLS, err = p.OpenTLS(); err != nil {
		t.Fatal(err)
	}
	if err := p.renewID(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second) // A restart takes time, and each replaced store is named after the time of its replacement.
	next, _ := runStore(t, mustLoad(t, *p.Config()))
	if _, later, err := next.AwaitSubnet(t.Context()); later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	return next
}

// successor returns a restored server that has taken a new ID at a survivor's report.
func successor(t *testing.T) (former, next testMember) {
	t.Helper()
	former = restoredLone(t)
	for _, name := range []string{"journal", TunnelKeyFile} {
		if err := os.WriteFile(former.Path(name), []byte("of the former ID"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if a, err := reportRemoval(t, former); err != nil || a.Accepted {
		t.Fatalf("the report of the removal: %+v, %v", a, err)
	}
	return former, renewed(t, former)
}

func reportRemoval(t *testing.T, to testMember) (peerapi.ClaimAnswer, error) {
	return to.Claim(t.Context(), peerapi.Caller{Node: survivorID, Name: "b", Role: api.RoleNode}, peerapi.Claim{Name: "b", Mode: ipam.ModeBridge, RecipientRemoved: true})
}

func TestReportedRemovalGivesNewID(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		former, next := successor(t)
		was, is := former.Identity(), next.Identity()
		if is.ID == was.ID || is.Name != was.Name || !is.Was(was.ID.Short()) || next.Assigned().Prefix != former.Assigned().Prefix {
			t.Errorf("%+v with %s has become %+v with %s", was, former.Assigned().Prefix, is, next.Assigned().Prefix)
		}
		if c := next.cluster(); c.Generation <= former.cluster().Generation || !c.Reclaim {
			t.Errorf("cluster %+v", c)
		}
		if err := next.Member.Admit(peer.Peer{Identity: pki.Identity{Node: was.ID}, Protocol: peer.API, Inbound: true}); !errors.Is(err, ipam.ErrNodeRemoved) {
			t.Errorf("the former ID: %v", err)
		}
		for _, name := range []string{"journal", TunnelKeyFile, newIDFile} {
			if _, err := os.Stat(next.Path(name)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s is left: %v", name, err)
			}
		}
		if _, err := reportRemoval(t, next); err == nil || len(next.renewals) > 0 {
			t.Errorf("a second report: %v", err)
		}
	})
}

// A worker must not be able to start a reclaim.
func TestRemovalReportedAfterReclaim(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p := restoredLone(t)
		lone.Propose(t, p.Store, ipam.EndReclaim{})
		if _, err := reportRemoval(t, p); membership.FixOf(err) != lateClaimHint || len(p.renewals) > 0 {
			t.Errorf("%v, %d renewals", err, len(p.renewals))
		}
	})
}

// The backup's name and subnet belong to the node's replacement by now.
func TestReplacementSurvives(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		_, p := successor(t)
		own := p.Assigned()
		caller := peerapi.Caller{Node: survivorID, Name: p.Identity().Name, Role: api.RoleServer}
		claim := peerapi.Claim{Name: caller.Name, Mode: ipam.ModeBridge, Subnet: own.Prefix, Epoch: ipam.Epoch{Generation: own.Epoch.Generation, Counter: own.Epoch.Counter + 1}}
		if _, err := p.Claim(t.Context(), caller, claim); !strings.Contains(membership.FixOf(err), "agent reset") || len(p.ReclaimProgress().Refused) > 0 {
			t.Errorf("a lost control node: %v, %+v", err, p.ReclaimProgress())
		}

		caller.Role = api.RoleNode
		if _, err := p.Claim(t.Context(), caller, claim); err != nil {
			t.Fatal(err)
		}
		p = renewed(t, p)
		if a, err := p.Claim(t.Context(), caller, claim); a.Accepted || err != nil {
			t.Errorf("while the server starts: %+v, %v", a, err)
		}
		p.report(t.Context())
		if a, err := p.Claim(t.Context(), caller, claim); !a.Accepted || err != nil {
			t.Fatalf("after the server's own claim: %+v, %v", a, err)
		}
		if err := p.Barred(); err == nil || !strings.Contains(err.Error(), "belongs to node "+caller.Name) {
			t.Errorf("the server allocates from the worker's subnet: %v", err)
		}
		p.report(t.Context())
		if progress := p.ReclaimProgress(); !progress.Complete() {
			t.Errorf("%+v", progress)
		}
	})
}

func TestRefusedSuccessorGivesUp(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		survivor := peer.Peer{Identity: pki.Identity{Node: survivorID}, Generation: 1, Protocol: peer.Follow, Inbound: true}
		refusal := errors.Join(&peer.RefusedError{Text: "c still runs"}, peer.ErrControlNodeLeft)

		_, accepted := successor(t)
		if err := accepted.Member.Admit(survivor); err != nil {
			t.Fatal(err)
		}
		accepted.giveUpIfRefused(refusal)
		time.Sleep(refusalGrace)
		accepted.giveUpIfRefused(refusal)
		if accepted.Fenced() != nil {
			t.Error("the server has abandoned a survivor that it had accepted")
		}

		_, p := successor(t)
		p.giveUpIfRefused(refusal)
		if p.Fenced() != nil {
			t.Error("the server has given up before the survivor could miss its leader")
		}
		time.Sleep(refusalGrace)
		p.giveUpIfRefused(refusal)
		var said string
		p.checkRestore(func(_ string, _ api.CheckState, reason string, _ ...string) { said = reason })
		if err := p.Member.Admit(survivor); err == nil || !strings.Contains(said, "c still runs") {
			t.Errorf("a later survivor: %v; status %q", err, said)
		}
		again := mustLoad(t, *p.Config())
		if record, _ := again.restored.get(); record.Refusal == "" || !errors.Is(again.Fenced(), membership.ErrRemoved) {
			t.Errorf("after a restart: %+v, %v", record, again.Fenced())
		}
	})
}
