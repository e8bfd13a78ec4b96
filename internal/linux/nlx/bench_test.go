//go:build release

package nlx

import (
	"testing"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkDeleteFlows(b *testing.B) {
	bench.Time(b, "delete the connections of up to 200 addresses among 200,000", deleteFlowsAmong(b, 200_000))
}
