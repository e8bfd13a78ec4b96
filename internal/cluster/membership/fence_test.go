package membership

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

func containerOwner(id string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: id, Created: 1, Interface: "eth0"}
}

// membership returns the check of status.
func (n *Self) membership(p *Member) (state api.CheckState, reason string) {
	p.checkMembership(func(_ string, s api.CheckState, r string, fixes ...string) {
		state, reason = s, r+strings.Join(fixes, "")
	})
	return state, reason
}

// TestFencedNodeBindsNothingNew: draining passes, removal does not; an owner that has
// an address keeps it through both.
func TestFencedNodeBindsNothingNew(t *testing.T) { lone.Simulate(t, testFencedNodeBindsNothingNew) }

func testFencedNodeBindsNothingNew(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	withHolder(t, p)
	g := p.Leases(p.Holder)
	bind := func(id string) error {
		_, err := g.Bind(t.Context(), holder.BindRequest{Owner: containerOwner(id)})
		return err
	}
	step := func(name string, check api.CheckState, text string, barred error) {
		t.Helper()
		if err := bind("old"); err != nil {
			t.Errorf("%s: the old owner: %v", name, err)
		}
		if err := bind(name); !errors.Is(err, barred) {
			t.Errorf("%s: a new owner: %v, want %v", name, err, barred)
		}
		if s, reason := n.membership(p); s != check || !strings.Contains(reason, text) {
			t.Errorf("%s: membership is %s: %s", name, s, reason)
		}
	}
	step("member", api.OK, "", nil)
	lone.Propose(t, p.Store, ipam.DrainNode{Node: n.id.ID, Drain: true})
	step("draining", api.Warn, "draining", errDrained)
	lone.Propose(t, p.Store, ipam.DrainNode{Node: n.id.ID})
	step("again", api.OK, "", nil)
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 2})
	step("reclaiming", api.OK, "", nil)
	lone.Propose(t, p.Store, ipam.EndReclaim{})
	n.fence.set(ErrLeftBehind, Incarnation{Generation: 9})
	step("outdated", api.Err, "without this node", ErrLeftBehind)
	n.SetRejoinRefusal(ipam.ErrWrongNode)
	step("refused", api.Err, "rejoin refused: "+ipam.ErrWrongNode.Error(), ErrLeftBehind)
	n.fence.set(nil, Incarnation{})
	lone.Propose(t, p.Store, ipam.RemoveNode{Node: n.id.ID, Force: true})
	step("removed", api.Err, "removed", ErrRemoved)
}

// TestRemovedNodeGoesOn: its process starts again with the subnet that it remembers.
func TestRemovedNodeGoesOn(t *testing.T) { lone.Simulate(t, testRemovedNodeGoesOn) }

func testRemovedNodeGoesOn(t *testing.T) {
	n := loneNode(t)
	p, stop := runStore(t, n)
	if _, later, err := p.AwaitSubnet(t.Context()); later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	subnet := p.assigned.Subnet
	lone.Propose(t, p.Store, ipam.RemoveNode{Node: n.id.ID, Force: true, Dead: true})
	stop()
	again, err := Load(n.opts)
	if err != nil {
		t.Fatal(err)
	}
	p, _ = runStore(t, again)
	_, later, err := p.AwaitSubnet(t.Context())
	if err != nil || !later || p.assigned.Subnet != subnet || p.assigned.Network.Prefix != netip.MustParsePrefix("172.16.0.0/12") {
		t.Fatalf("claim: %v, %v, %+v", later, err, p.assigned.Subnet)
	}
	if err := p.Barred(); !errors.Is(err, ErrRemoved) {
		t.Errorf("barred: %v", err)
	}
	if err := p.ConfirmSubnet(t.Context()); err != nil { // ends, for it is in vain
		t.Error(err)
	}
	told := false
	again.Report(func(name string, state api.CheckState, _ string, _ ...string) {
		told = told || name == cause.CheckMembership && state == api.Err
	})
	if !told {
		t.Error("status does not say it while the node starts")
	}
}

// TestIncarnationOnTheWire: without a life, a greeting is that of earlier versions.
func TestIncarnationOnTheWire(t *testing.T) {
	t.Parallel()
	for _, e := range []Incarnation{{}, {1, 0}, {7, 1}, {1<<32 - 1, 1<<32 - 1}} {
		if got := IncarnationOf(e.Wire()); got != e {
			t.Errorf("%v arrives as %v", e, got)
		}
	}
	if w := (Incarnation{Generation: 7}).Wire(); w != 7 {
		t.Errorf("generation 7 is sent as %d", w)
	}
	if (Incarnation{Generation: 2, Life: 9}).Compare(Incarnation{Generation: 3, Life: 1}) >= 0 || (Incarnation{Generation: 2, Life: 9}).Compare(Incarnation{Generation: 2, Life: 1}) <= 0 {
		t.Error("the generation goes before the life")
	}
}

// TestFenceIsForEver: nothing undoes a removal; a restore may take a node back.
func TestFenceIsForEver(t *testing.T) {
	t.Parallel()
	var n Self
	steps := []struct {
		err   error
		fresh bool
		after error
	}{
		{nil, false, nil}, {ErrLeftBehind, true, ErrLeftBehind}, {ErrLeftBehind, false, ErrLeftBehind}, {nil, true, nil},
		{ErrRemoved, true, ErrRemoved}, {nil, false, ErrRemoved}, {ErrLeftBehind, false, ErrRemoved},
	}
	for i, s := range steps {
		if fresh := n.fence.set(s.err, Incarnation{Generation: 2}); fresh != s.fresh || !errors.Is(n.Fenced(), s.after) {
			t.Errorf("step %d: %v, then %v", i, fresh, n.Fenced())
		}
	}
}

// TestAdmission: a node of an ended incarnation that Raft does not know is refused; one that
// Raft knows only lags behind.
func TestAdmission(t *testing.T) { lone.Simulate(t, testAdmission) }

func testAdmission(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 3})
	stranger := ipam.NodeID("00000000000000000000000000000001")
	tests := []struct {
		name       string
		node       ipam.NodeID
		generation uint64
		protocol   peer.Protocol
		inbound    bool
		want       error
		fenced     error // when this node was itself left behind
	}{
		{"present generation", stranger, 3, peer.Raft, true, nil, ErrLeftBehind},
		{"present generation, another life", stranger, Incarnation{Generation: 3, Life: 1}.Wire(), peer.API, true, nil, nil},
		{"joining, without a state", stranger, 0, peer.API, true, nil, nil},
		{"without a state, unknown, and calls for raft", stranger, 0, peer.Raft, true, peer.ErrGeneration, ErrLeftBehind},
		{"member without a state", n.id.ID, 0, peer.Raft, true, nil, ErrLeftBehind},
		{"ended incarnation", stranger, 2, peer.API, true, peer.ErrGeneration, peer.ErrGeneration},
		{"called by us", stranger, 2, peer.API, false, nil, nil},
		{"called by us for raft", stranger, 3, peer.Raft, false, nil, ErrLeftBehind},
		{"member that lags", n.id.ID, 2, peer.Raft, true, nil, ErrLeftBehind},
		{"a follower of an ended incarnation", stranger, 2, peer.Follow, true, nil, nil},
		{"a later incarnation takes it back", stranger, 4, peer.Raft, true, nil, nil},
	}
	for _, tt := range tests {
		other := peer.Peer{Identity: pki.Identity{Node: tt.node, Raft: tt.protocol != peer.Follow}, Generation: tt.generation, Protocol: tt.protocol, Inbound: tt.inbound}
		for verdict, want := range map[error]error{nil: tt.want, ErrLeftBehind: tt.fenced} {
			n.fence.set(verdict, Incarnation{Generation: 4})
			if err := p.Admit(other); !errors.Is(err, want) || (err == nil) != (want == nil) {
				t.Errorf("%s, fence %v: %v, want %v", tt.name, verdict, err, want)
			}
		}
	}
}

// TestFenceOutlivesTheProcess: a node that was left behind knows it when it starts
// again, tells nobody that it has a state, and speaks Raft only with the incarnation that it
// was left behind by; one that has that incarnation is a member again.
func TestFenceOutlivesTheProcess(t *testing.T) { lone.Simulate(t, testFenceOutlivesTheProcess) }

func testFenceOutlivesTheProcess(t *testing.T) {
	n := loneNode(t)
	p, stop := runStore(t, n)
	since := Incarnation{Generation: 2, Life: 7}
	p.SetFence(ErrLeftBehind, since)
	stop()
	again, err := Load(n.opts)
	if err != nil {
		t.Fatal(err)
	}
	p, _ = runStore(t, again)
	if at, left := again.LeftBehind(); !left || at != since || p.Greeting() != 0 {
		t.Fatalf("left behind: %t since %s, greets with %d", left, at, p.Greeting())
	}
	for _, tt := range []struct {
		at   Incarnation
		want error
	}{{Incarnation{Generation: 1, Life: 0}, ErrLeftBehind}, {Incarnation{}, ErrLeftBehind}, {Incarnation{Generation: 2, Life: 6}, ErrLeftBehind}, {since, nil}, {Incarnation{Generation: 3, Life: 1}, nil}} {
		other := peer.Peer{Identity: pki.Identity{Node: n.id.ID}, Generation: tt.at.Wire(), Protocol: peer.Raft, Inbound: true}
		if err := p.Admit(other); !errors.Is(err, tt.want) || (err == nil) != (tt.want == nil) {
			t.Errorf("raft of incarnation %s: %v", tt.at, err)
		}
	}
	p.Unfence()
	if !errors.Is(again.Fenced(), ErrLeftBehind) {
		t.Error("the old incarnation has taken the fence away")
	}
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 3})
	p.Unfence()
	if err := again.Fenced(); err != nil || IncarnationOf(p.Greeting()) != (Incarnation{Generation: 3}) {
		t.Errorf("in the new incarnation: %v", err)
	}
	if last, err := Load(n.opts); err != nil || last.Fenced() != nil {
		t.Errorf("after another start: %v, %v", err, last)
	}
	if err := os.WriteFile(filepath.Join(n.opts.Config.DataDir, FenceFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(n.opts); !errors.Is(err, errFenceFile) {
		t.Errorf("with a damaged file: %v", err)
	}
}
