//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
)

const (
	firstConnections = 1000
	firstAtOnce      = 4
	portHosts        = 5
	portPairs        = 61
	// firstTimeout ends a connection before its SYN is sent again, so one that stalls counts as failed.
	firstTimeout = "900ms"
)

// benchIPv6 measures first connections by IPv6, and what IPv6 costs an attach and a published port.
func benchIPv6(b *testing.B, t *table) {
	for _, mode := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		benchAttachIPv6(b, t, mode)
		benchPortIPv6(b, t, mode)
	}
	benchFirstConnections(b, t)
}

// addUplinkIPv6 gives the host of a testx.LAN the address 2001:db8::1, and its outside 2001:db8::254.
func addUplinkIPv6(b *testing.B, host, outside *testx.NetNS) {
	outside.Run(b, "ip", "address", "add", "2001:db8::254/64", "dev", "lan", "nodad")
	host.Run(b, "sh", "-ec", "ip address add 2001:db8::1/64 dev eth0 nodad; ip -6 route add default via 2001:db8::254")
}

// benchAttachIPv6 attaches on two hosts in turns, one of them with IPv6.
func benchAttachIPv6(b *testing.B, t *table, mode ipam.Mode) {
	single, dual := newAttachBench(b, mode), newAttachBench(b, mode)
	dual.check(dual.own.SetIPv6(b.Context(), netip.MustParsePrefix(scenarioPrefix)))
	var ipv4, both samples
	total := scaled(attachPairs)
	p := newProgress(fmt.Sprintf("mode %s: attach with and without IPv6", mode), total)
	for len(both) < total {
		n := min(attachRound, total-len(both))
		singles, duals := single.round(n), dual.round(n)
		for i := range n {
			ipv4.add(single.attach(singles[i]))
			both.add(dual.attach(duals[i]))
			p.done(len(both))
		}
		duals[0].own.Run(b, "ip", "route", "get", "2001:db8::254") // fails without IPv6
		single.clear(singles)
		dual.clear(duals)
	}
	in := fmt.Sprintf(", mode %s", mode)
	t.spread("netsetup.Attach with IPv6"+in, "ms", both)
	t.spread("  with IPv4 alone", "ms", ipv4)
	t.ratio("attach with IPv6 / with IPv4 alone"+in, both, ipv4)
}

// benchPortIPv6 measures the throughput of a published port in both families. It pools the samples
// of several new hosts, because the ratio varies by more than 0.1 from one host's series to the next.
func benchPortIPv6(b *testing.B, t *table, mode ipam.Mode) {
	var ipv6, ipv4 samples
	for range portHosts {
		six, four := samplePortIPv6(b, mode)
		ipv6, ipv4 = append(ipv6, six...), append(ipv4, four...)
	}
	in := fmt.Sprintf(", mode %s", mode)
	t.spread("TCP to a published port by IPv6, unlimited link"+in, "Gbit/s", ipv6)
	t.spread("  by IPv4", "Gbit/s", ipv4)
	t.ratio("published port, IPv6 / IPv4"+in, ipv6, ipv4)
}

// samplePortIPv6 publishes a port on a new host, and samples its throughput in both families in turns.
func samplePortIPv6(b *testing.B, mode ipam.Mode) (ipv6, ipv4 samples) {
	p := newPortBench(b, mode)
	addUplinkIPv6(b, p.host, p.lan.Outside)
	if err := p.net.SetIPv6(b.Context(), netip.MustParsePrefix(scenarioPrefix)); err != nil {
		b.Fatal(err)
	}
	p.publish(b, p.web, port(flowPort, flowPort))
	at := func(address string) func() float64 {
		return func() float64 {
			return flow{p.lan.Outside, p.web.ns, netip.MustParseAddr(address)}.measure(b, tcpStream)
		}
	}
	rows := alternate(fmt.Sprintf("TCP to a published port, mode %s", mode), scaled(portPairs), at("2001:db8::1"), at("192.0.2.1"))
	return rows[0], rows[1]
}

// benchFirstConnections starts programs whose first act is to connect to an outside IPv6 server.
func benchFirstConnections(b *testing.B, t *table) {
	const server = "[2001:db8::254]:7000"
	n := readyNode(b, true)
	addUplinkIPv6(b, n.host, n.outside)
	n.background(n.outside, probe, "serve", server)
	n.cli("cluster", "set", "ipv6=on", "--yes")
	connect := func() error {
		_, err := n.containerd.Output(testx.Run{ID: unique("first"), Image: testx.ProbeName, Labels: networked(), Args: []string{"/bin/probe", "call", server, firstTimeout}})
		return err
	}
	n.eventually("IPv6 is on", connect)

	var succeeded atomic.Int64
	total := scaled(firstConnections)
	p := newProgress("first connections by IPv6", total)
	for done := 0; done < total; done += firstAtOnce {
		var programs sync.WaitGroup
		for range min(firstAtOnce, total-done) {
			programs.Go(func() {
				if err := connect(); err != nil {
					b.Log(err)
					return
				}
				succeeded.Add(1)
			})
		}
		programs.Wait()
		p.done(min(done+firstAtOnce, total))
	}
	t.value("first connections by IPv6 that succeed", "%", total, percentOf(int(succeeded.Load()), total))
}
