package integration

import "testing"

// machinePair is the cluster of lab.startServerAndHome, for tests whose steps are methods.
type machinePair struct {
	t            testing.TB
	in           *lab
	site         *lanSite
	server, home *node
}

func newMachinePair(t testing.TB, o nodeOptions) *machinePair {
	t.Helper()
	p := &machinePair{t: t, in: newLab(t)}
	p.server, p.home, p.site = p.in.startServerAndHome(o)
	return p
}

// project writes a compose file that begins with composeServer on both machines.
func (p *machinePair) project(name, file string) (server, home *composeDir) {
	return p.server.project(name, composeServer+file), p.home.project(name, composeServer+file)
}
