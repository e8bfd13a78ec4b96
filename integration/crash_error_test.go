//go:build release

package integration

import (
	"fmt"
	"slices"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/failpoint/failctl"
)

// disturbed are the operations whose steps are made to fail.
var disturbed = []string{"attach", "detach", "cni add", "cni add again", "cni del", "cni down"}

// failing says which failpoints can fail.
func failing() map[failpoint.Name]bool {
	out := map[failpoint.Name]bool{}
	for _, p := range failpoint.All() {
		out[p.Name] = p.Fails
	}
	return out
}

// bears has the operation meet a failure at a failpoint, once. It is
// repeated by the agent, or its client is told and repeats it: then it is done, and
// nothing is left of the first attempt.
func (b *crashNode) bears(p failpoint.Name, op crashOp) {
	b.t.Helper()
	if op.before != nil {
		op.before()
	}
	fired := b.table.Fired(string(p))
	b.arm(p, failctl.Error, 1, 0)
	op.during()
	b.eventually(fmt.Sprintf("%s is reached", p), func() error {
		if b.table.Fired(string(p)) == fired {
			return fmt.Errorf("it was reached %d times", b.table.Reached(string(p)))
		}
		return nil
	})
	if op.after != nil {
		op.after()
	}
	b.table.Disarm()
	b.check()
	if !b.running() {
		b.t.Fatalf("the agent has ended\n%s", b.tail())
	}
}

// testFailpointErrors: each step of attach, detach, commit and journal fails once, on a
// node with real containers.
func testFailpointErrors(t *testing.T) {
	b := startLoneCrashNode(t, config.ModeBridge)
	b.mayLog = "injected failure"
	fails := failing()
	for _, c := range nodeCrashes {
		for _, p := range c.reach {
			if fails[p] && slices.Contains(disturbed, c.op) {
				b.each(t, c.op, p, func() { b.bears(p, c.make(b)) })
			}
		}
	}
	b.checkAll(true)
}
