//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkTargetDeadMachine(b *testing.B) {
	b.Run("tunnel and relay", func(b *testing.B) {
		h := startTwoHomes(b, nodeOptions{}, "service", "web")
		server, home := h.server.asker("app-a"), h.b.asker("app-b")
		home.becomes("web"+inDefault, h.addresses(h.server, h.b, h.c)...)
		time.Sleep(settleTime)
		began := time.Now()
		h.c.powerOff()
		server.becomes("web"+inDefault, h.addresses(h.server, h.b)...)
		bench.Time(b, "a machine behind a tunnel dies → it has left a service's answers", time.Since(began))
		home.becomes("web"+inDefault, h.addresses(h.server, h.b)...)
		bench.Time(b, "a machine behind the relay dies → it has left a service's answers", time.Since(began))
	})
	b.Run("direct", func(b *testing.B) {
		h := startHomes(b, "")
		first, second := h.b.serve("one", "service", "db").Address, h.c.serve("two", "service", "db").Address
		asks := h.b.asker("one")
		asks.becomes("db"+inDefault, min(first, second), max(first, second))
		time.Sleep(settleTime)
		began := time.Now()
		h.c.powerOff()
		asks.becomes("db"+inDefault, first)
		bench.Time(b, "a machine on the same LAN dies → it has left a service's answers", time.Since(began))
	})
}

// BenchmarkTargetIdleTraffic counts the Ethernet frames of two idle machines at home, in both directions. The server
// forwards ports to the second one.
func BenchmarkTargetIdleTraffic(b *testing.B) {
	const sample, month = 4 * time.Minute, 30 * 24 * time.Hour
	h := startTwoHomes(b, nodeOptions{})
	h.c.respond("game")
	h.server.forwardMany(idlePorts, "game")
	time.Sleep(settleTime)
	plainBefore, targetBefore, began := h.b.uplinkBytes(), h.c.uplinkBytes(), time.Now()
	time.Sleep(sample)
	toMonthlyMB := month.Seconds() / time.Since(began).Seconds() / 1e6
	plain, target := (h.b.uplinkBytes()-plainBefore)*toMonthlyMB, (h.c.uplinkBytes()-targetBefore)*toMonthlyMB
	limit := bench.Limit{Goal: 500, Less: true}
	bench.Check(b, "a month's traffic of an idle machine at home, in a cluster of three", plain, "MB", limit)
	bench.Check(b, fmt.Sprintf("a month's traffic of such a machine with %d idle forwarded ports", idlePorts), target, "MB", limit)
}

// uplinkBytes returns how much eth0 has sent and received.
func (m *node) uplinkBytes() float64 {
	m.t.Helper()
	var links []struct {
		Stats64 struct{ RX, TX struct{ Bytes float64 } }
	}
	if err := json.Unmarshal([]byte(m.host.Run(m.t, "ip", "-json", "-statistics", "link", "show", "eth0")), &links); err != nil || len(links) != 1 {
		m.t.Fatalf("%d links: %v", len(links), err)
	}
	return links[0].Stats64.RX.Bytes + links[0].Stats64.TX.Bytes
}

// idlePorts is the number of forwarded ports with which BenchmarkTargetIdleTraffic measures.
const idlePorts = 50

// forwardMany forwards ports from 8000 on to a container of node.respond, by TCP and UDP in turns.
func (n *node) forwardMany(count int, target string) {
	n.t.Helper()
	for i := range count {
		if i%2 == 0 {
			n.forward(fmt.Sprint(8000+i), target+":7000")
		} else {
			n.forward(fmt.Sprint(8000+i, "/udp"), target+":7001")
		}
	}
}
