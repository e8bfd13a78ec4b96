//go:build release

package integration

import "testing"

// TestUfwDockerRulesWithNewDocker repeats TestUfwDockerRules with Docker 28, which uses different iptables chains and
// also filters packets in the raw table.
func TestUfwDockerRulesWithNewDocker(t *testing.T) {
	t.Parallel()
	ufwDockerRules(t, newDocker)
}

// TestForwardedPortWithNewDockerNetworks is TestForwardedPortWithDockerNetworks with Docker 28.
func TestForwardedPortWithNewDockerNetworks(t *testing.T) {
	t.Parallel()
	forwardedPortWithDockerNetworks(t, newDocker)
}
