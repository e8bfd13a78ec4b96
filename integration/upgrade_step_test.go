//go:build release

package integration

// upgradeInOneStep stops all agents, and then calls start for each machine. The server must come first.
func upgradeInOneStep(start func(*node), machines ...*node) {
	for _, m := range machines {
		m.systemctl("stop")
	}
	for _, m := range machines {
		start(m)
	}
}

// startUpgraded starts a stopped agent with the program under test.
func (m *node) startUpgraded() {
	m.t.Helper()
	m.build = ""
	m.systemctl("start")
	m.awaitReady()
}
