//go:build release

package integration

import (
	"strconv"
	"testing"
)

// benchExternal compares TCP to an external service with TCP to a container of the same node. The client is a container
// of the server, and the tunnel between the two nodes has no rate limit.
func benchExternal(b *testing.B, t *table) {
	in := newLab(b)
	site := in.newSite(10)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(site, 12)
	device := site.newDevice(50)
	server.startAgent()
	server.cli("cluster", "init", "--yes")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	server.start("proxy")
	container := home.start("app").Address
	server.awaitPacket("proxy", container)

	enter := func(m *node, id string) []string {
		return []string{"nsenter", "-t", strconv.Itoa(m.pidOf(id)), "-n"}
	}
	hears(b, home.host, enter(home, "app")...)
	hears(b, home.host)
	hears(b, device)
	targets := []string{
		container,
		home.addExternal("nas", "192.168.1.50", iperfPort),
		home.addExternal("program", "host", iperfPort),
	}
	var sides []func() float64
	for _, to := range targets {
		w := way{from: server.host, prefix: enter(server, "proxy"), to: to}
		sides = append(sides, func() float64 { return w.gbits(b) })
	}
	rates := alternate("TCP to a node at home", scaled(iperfPairs), sides...)
	for i, name := range []string{"a container", "a LAN device", "a program of the host"} {
		t.spread("TCP from the server to "+name, "Gbit/s", rates[i])
	}
	t.ratio("TCP, LAN device / container", rates[1], rates[0])
	t.ratio("TCP, program of the host / container", rates[2], rates[0])
}
