//go:build release

package integration

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/need"
)

// settleTime lets a cluster fall idle before an event, so that no retry of its start helps it.
const settleTime = 30 * time.Second

// BenchmarkTargetSitesJoin spreads its joins over small clusters. In one of 20 nodes, the time is
// mostly that of all agents sharing this machine's processors.
func BenchmarkTargetSitesJoin(b *testing.B) {
	const clusters, joins = 5, 4
	for range clusters {
		b.Run("cluster", func(b *testing.B) {
			bench.Time(b, fmt.Sprintf("cluster join → a new container and the server's reach each other, slowest of %d", joins),
				slices.Max(timeJoins(b, joins)))
		})
	}
}

// timeJoins has machines behind a NAT and public ones join a new cluster in turns.
func timeJoins(t testing.TB, joins int) (took []time.Duration) {
	t.Helper()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	server.startAgent("--init")
	server.awaitReady()
	target := server.serve("web").Address
	for i := range joins {
		m := in.newNode(nodeOptions{})
		if i%2 == 0 {
			m.atSite(in.newSite(10+i), 12)
		} else {
			m.atPublic(10 + i)
		}
		m.startAgent()
		token := writeConfig(t, server.token())
		began := time.Now()
		m.cli("cluster", "join", "192.0.2.1", "--token-file", token)
		server.awaitPacket("web", m.serve("web").Address)
		m.awaitPacket("web", target)
		took = append(took, time.Since(began))
	}
	return took
}

// BenchmarkTargetSitesEvents measures from each event until all containers reach each other. The
// server's container probes first: machines at home must not need traffic of their own.
func BenchmarkTargetSitesEvents(b *testing.B) {
	h := startHomes(b, "")
	for _, event := range []struct {
		name          string
		before, begin func()
	}{
		{"the server is back from a reboot", func() { h.server.powerOff(); time.Sleep(settleTime) }, h.server.powerOn},
		{"a new LAN address", func() {}, func() { h.b.atSite(h.first, 44) }},
		{"a new public address of a home", func() {}, func() { h.first.setPublic(11) }},
		{"a machine moves to another site", func() {}, func() { h.b.atSite(h.second, 45) }},
		{"a machine moves to another site and keeps its address", func() {}, func() { h.b.atSite(h.first, 45) }},
	} {
		time.Sleep(settleTime)
		event.before()
		began := time.Now()
		event.begin()
		h.awaitPackets(h.machines()...)
		bench.Time(b, event.name+" → all containers reach each other", time.Since(began))
	}
}

// BenchmarkTargetSitesServerName: the server comes back at another address, and its name follows
// later.
func BenchmarkTargetSitesServerName(b *testing.B) {
	need.Programs(b, "unshare", "mount")
	const name = "server.example.test"
	in := newLab(b)
	var serverHost atomic.Uint32
	serverHost.Store(1)
	serveName(b, in, name, &serverHost)
	// The agents get a resolv.conf of their own.
	program := filepath.Join(b.TempDir(), "stellar")
	script := fmt.Sprintf("#!/bin/sh\nexec unshare --mount --propagation slave sh -c 'mount --bind \"$0\" /etc/resolv.conf && exec \"$@\"' %q %q \"$@\"\n",
		writeConfig(b, "nameserver 192.0.2.254"), binary)
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		b.Fatal(err)
	}
	server := in.newNode(nodeOptions{build: program, flags: []string{"--advertise", name}}).atPublic(1)
	home := in.newNode(nodeOptions{build: program}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1") // the name must come from the server
	server.serve("web")
	target := home.serve("web").Address
	server.awaitPacket("web", target)
	time.Sleep(settleTime)

	server.powerOff()
	server.atPublic(5).powerOn()
	time.Sleep(settleTime)
	began := time.Now()
	serverHost.Store(5)
	server.awaitPacket("web", target)
	home.awaitReady()
	bench.Time(b, "the server's name points to its new address → containers reach each other", time.Since(began))
}

// serveName runs a resolver at 192.0.2.254 for which name is 192.0.2.host.
func serveName(t testing.TB, in *lab, name string, host *atomic.Uint32) {
	t.Helper()
	var conn net.PacketConn
	if err := in.lan.Outside.Do(func() (err error) { conn, err = net.ListenPacket("udp4", "192.0.2.254:53"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; q.Name == name+"." && q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(192, 0, 2, byte(host.Load()))}}
		}
		_ = w.WriteMsg(reply) // the client retries
	})}
	go func() { _ = server.ActivateAndServe() }() // ends with the socket
}
