package reach

import (
	"testing"

	"stellar.io/stellar/ipam"
)

// After a restore a node publishes a new LAN, until it has proved the link again.
func TestDirectPathOutlastsARestore(t *testing.T) {
	f := newFixture(t)
	f.do(ipam.RaiseGeneration{Generation: 2})
	f.reclaim = true
	f.facts("a", "", true)
	f.facts("b", nodeID("b"), true)
	f.want("b", "direct")
	f.after(lanSettleTime)
	f.want("b", "none out")
}
