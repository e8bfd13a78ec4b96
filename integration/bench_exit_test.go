//go:build release

package integration

import (
	"strconv"
	"testing"
)

// benchExit compares TCP from a container at home through the exit to a machine on the internet with TCP from the same
// container through the bare tunnel, which ends at the server. It measures with and without a limit on the home's line.
func benchExit(b *testing.B, t *table) {
	in := newLab(b)
	server, home := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	recipient := in.newVisitor(77)
	server.startAgent()
	server.cli("cluster", "init", "--yes")
	home.startAgent()
	home.joinAt(server, exitAddress)
	server.cli("network", "create", "mail", "--exit", server.name)
	home.followed("mail")
	home.start("mail", "network", "mail")
	peer := server.start("peer", "network", "mail").Address
	home.awaitPacket("mail", peer)
	// The recipient cannot answer the home's address, so a sample cannot bypass the exit.
	recipient.host.Run(b, "ip", "route", "add", "blackhole", homePublic)
	home.awaitPacket("mail", recipient.address)

	hears(b, recipient.host)
	hears(b, server.host, "nsenter", "-t", strconv.Itoa(server.pidOf("peer")), "-n")
	inContainer := []string{"nsenter", "-t", strconv.Itoa(home.pidOf("mail")), "-n"}
	exit, tunnel := way{home.host, inContainer, recipient.address}, way{home.host, inContainer, peer}
	measure := func(line string) {
		rates := alternate("TCP from a container at home, "+line, scaled(iperfPairs),
			func() float64 { return exit.gbits(b) }, func() float64 { return tunnel.gbits(b) })
		t.spread("TCP through the exit, "+line, "Gbit/s", rates[0])
		t.spread("TCP through the tunnel to the server, "+line, "Gbit/s", rates[1])
		t.ratio("TCP, exit / the tunnel, "+line, rates[0], rates[1])
	}
	measure("without a limit")
	home.host.Run(b, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "500mbit", "burst", "1mb", "limit", "10mb")
	measure("at 500 Mbit/s")
}
