//go:build release

package integration

import (
	"syscall"
	"testing"
)

// TestDeadRelay: the other home is cut off, not dead, and keeps its own name. After the server's
// reboot the homes start the handshakes by themselves.
func TestDeadRelay(t *testing.T) {
	t.Parallel()
	h := startTwoHomes(t, nodeOptions{}, "service", "web")
	own := h.c.serve("own").Address
	asks := h.b.asker("app-b")
	asks.becomes("own"+inDefault, own)
	h.server.powerOff()
	asks.becomes("web"+inDefault, h.address[h.b])
	asks.becomes("own"+inDefault, own)
	h.b.sees(h.server, "lost tunnel dead")
	h.b.sees(h.c, "unknown relay unknown")
	h.server.powerOn()
	h.b.sees(h.c, "ready relay alive")
	asks.becomes("web"+inDefault, h.addresses(h.server, h.b, h.c)...)
}

// TestMonitorWithoutDNS: the agent probes by itself.
func TestMonitorWithoutDNS(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent("--config", writeConfig(t, "[dns]\nenabled = false\n[tunnel]\ninterface = \""+home.wgName+"\""))
	home.joinAt(server, "192.0.2.1")
	home.sees(server, "ready tunnel alive")
	_ = server.stopAgent(syscall.SIGKILL) // the error is the signal
	server.host.Run(t, "ip", "link", "set", "eth0", "down")
	home.sees(server, "lost tunnel dead")
}
