//go:build release

package integration

import (
	"testing"
)

// homes is the typical cluster: a public server, b and c in one home, and d in another.
type homes struct {
	server, b, c, d *node
	first, second   *lanSite
	address         map[*node]string // of each machine's container, "web"
}

// startHomes forms the cluster. build is the agents' program; "": this version.
func startHomes(t testing.TB, build string) *homes {
	t.Helper()
	in := newLab(t)
	h := &homes{first: in.newSite(10), second: in.newSite(20), address: map[*node]string{}}
	o := nodeOptions{build: build}
	h.server = in.newNode(o).atPublic(1)
	h.b, h.c, h.d = in.newNode(o).atSite(h.first, 12), in.newNode(o).atSite(h.first, 13), in.newNode(o).atSite(h.second, 14)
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

func (h *homes) machines() []*node { return []*node{h.server, h.b, h.c, h.d} }

// awaitPaths waits for the paths of machines that have not moved.
func (h *homes) awaitPaths() {
	h.server.t.Helper()
	h.server.takes("tunnel", h.b, h.c, h.d)
	h.b.takes("direct", h.c)
	h.c.takes("direct", h.b)
	h.d.takes("relay", h.b, h.c)
}

// awaitPackets waits until each of from, in this order, reaches all other containers.
func (h *homes) awaitPackets(from ...*node) {
	h.server.t.Helper()
	for _, m := range from {
		for _, to := range h.machines() {
			if to != m {
				m.awaitPacket("web", h.address[to])
			}
		}
	}
}
