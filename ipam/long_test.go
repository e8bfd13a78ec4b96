//go:build release

package ipam

import "testing"

// TestDecodeDamagedLeasesLong is TestDecodeDamagedLeases with every command.
func TestDecodeDamagedLeasesLong(t *testing.T) {
	t.Parallel()
	checkDamagedLeases(t, leaseCommands())
}
