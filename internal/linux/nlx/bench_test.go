//go:build release

package nlx

import (
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkTargetDeleteFlows(b *testing.B) {
	bench.AtMost(b, "delete the connections of up to 200 addresses among 200,000", deleteFlowsAmong(b, 200_000), 5*time.Second)
}
