//go:build faults || release

package integration

import "testing"

// homes is the typical cluster: a public server, b and c in one home, and d in another.
type homes struct {
	server, b, c, d *machine
	first, second   *lanSite
	address         map[*machine]string // of each machine's container, "web"
}

// startHomes forms the cluster. build is the agents' program; "": this version.
func startHomes(t testing.TB, build string) *homes {
	t.Helper()
	in := newInternet(t)
	h := &homes{first: in.newSite(10), second: in.newSite(20), address: map[*machine]string{}}
	o := nodeOptions{build: build}
	h.server = in.newMachine(o).atPublic(1)
	h.b, h.c, h.d = in.newMachine(o).atSite(h.first, 12), in.newMachine(o).atSite(h.first, 13), in.newMachine(o).atSite(h.second, 14)
	h.server.startAgent("--init")
	h.server.awaitReady()
	for _, m := range h.machines() {
		if m != h.server {
			m.startAgent()
			m.joinAt(h.server, "192.0.2.1")
		}
		h.address[m] = m.serve("web").Address
	}
	h.awaitPaths()
	h.awaitPackets(h.machines()...)
	return h
}

func (h *homes) machines() []*machine { return []*machine{h.server, h.b, h.c, h.d} }

// awaitPaths waits for the paths of machines that have not moved.
func (h *homes) awaitPaths() {
	h.server.t.Helper()
	h.server.takes("tunnel", h.b.node, h.c.node, h.d.node)
	h.b.takes("direct", h.c.node)
	h.c.takes("direct", h.b.node)
	h.d.takes("relay", h.b.node, h.c.node)
}

// awaitPackets waits until each of from, in this order, reaches all other containers.
func (h *homes) awaitPackets(from ...*machine) {
	h.server.t.Helper()
	for _, m := range from {
		for _, to := range h.machines() {
			if to != m {
				m.awaitPacket("web", h.address[to])
			}
		}
	}
}
