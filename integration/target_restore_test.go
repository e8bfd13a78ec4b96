//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkTargetClusterRestore(b *testing.B) {
	bench.Time(b, "cluster restore → all surviving containers have names and routes", restoreLostServer(b).took)
}
