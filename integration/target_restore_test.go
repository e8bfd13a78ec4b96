//go:build release

package integration

import (
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkTargetClusterRestore(b *testing.B) {
	bench.AtMost(b, "cluster restore → all surviving containers have names and routes", restoreLostServer(b), 30*time.Second)
}
