package membership

import (
	"context"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// TestClaimWithoutAnAnswer: a claim that was sent and is never answered, as of a node
// that is removed meanwhile, does not keep a node from going on with what it held.
func TestClaimWithoutAnAnswer(t *testing.T) { lone.Simulate(t, testClaimWithoutAnAnswer) }

func testClaimWithoutAnAnswer(t *testing.T) {
	n := loneNode(t)
	p, stop := runStore(t, n)
	if _, later, err := p.AwaitSubnet(t.Context()); later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	subnet := p.assigned.Subnet
	stop()
	again, err := Load(n.opts)
	if err != nil {
		t.Fatal(err)
	}
	var silent atomic.Bool
	answer := make(chan struct{})
	p, _ = runStore(t, again, func(c *raftstore.Config) {
		c.OnApply = func(uint64, []ipam.Delta) {
			if silent.Load() {
				<-answer
			}
		}
	})
	t.Cleanup(func() { close(answer) })
	again.opts.Version = "another" // so that the claim changes something
	silent.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 5*claimTimeout)
	defer cancel()
	_, later, err := p.AwaitSubnet(ctx)
	if err != nil || !later || p.assigned.Subnet != subnet || ctx.Err() != nil {
		t.Errorf("claim: %v, %v, %+v, %v", later, err, p.assigned.Subnet, ctx.Err())
	}
}

// TestPassedOnOnce: a request that another node has passed on goes no further.
func TestPassedOnOnce(t *testing.T) { lone.Simulate(t, testPassedOnOnce) }

func testPassedOnOnce(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	other := ipam.NodeID("00000000000000000000000000000001")
	if _, err := p.Relay(t.Context(), other, "192.0.2.9:9640"); api.CodeOf(err) != api.CodeUnreachable {
		t.Errorf("without a port: %v", err)
	}
	ctx := peerapi.WithCaller(t.Context(), peerapi.Caller{Node: "00000000000000000000000000000002", Name: "beta", Role: api.RoleServer})
	if _, err := p.Relay(ctx, other, "192.0.2.9:9640"); api.CodeOf(err) != api.CodeConflict || HintOf(err) == "" {
		t.Errorf("passed on: %v", err)
	}
}
