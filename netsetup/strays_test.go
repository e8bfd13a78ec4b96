package netsetup

import (
	"os/exec"
	"strconv"
	"testing"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestStrays: what leaves while somebody reloads the firewall makes a connection that the
// kernel never translates. It ends as soon as the rules are back.
func TestStrays(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	c := b.attach("172.16.0.5")
	// The host's own firewall tracks connections.
	b.host.Run(t, "nft", "add table inet own; add chain inet own forward { type filter hook forward priority 0; }; add rule inet own forward ct state new accept")
	b.host.Run(t, "nft", "delete", "table", "ip", layout.Table)
	ping := exec.Command("nsenter", "--net=/proc/"+strconv.Itoa(c.pid)+"/ns/net", "--", "ping", "-n", "-i", "0.2", "192.0.2.254") // one connection
	if err := ping.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ping.Process.Kill(); _ = ping.Wait() }()
	flow := func(want string) error {
		return b.hostSays("src=192.0.2.254 dst="+want+" ", "conntrack", "-L", "-p", "icmp")
	}
	wait.Until(t, "a connection that is not translated", func() error { return flow("172.16.0.5") })
	b.run()
	wait.Until(t, "the connection is translated", func() error { return flow("192.0.2.1") })
	if flow("172.16.0.5") == nil {
		t.Error("the connection is there untranslated, too")
	}
}

// TestStraysSparesHostFlows: connections to the host and to its published ports are never
// masqueraded. Deleting one would lose the reply that is under way.
func TestStraysSparesHostFlows(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).withUplink6().ensure().switchIPv6(prefixA)
		b.publishesBoth("172.16.0.10", "8080:80/udp")
		serve(t, b.host.Do, "host", "192.0.2.1:7000")
		serve(t, b.host.Do, "host", b.gateway()+":7000")
		serveFamily(t, b.host.Do, "6", "host", "["+lanHost6+"]:7000")
		c := b.attach("172.16.0.11")
		checkFlows(t, "before the flush", inBothFamilies(
			flow{"a published port", c.in, "udp", "", "192.0.2.1:8080", "172.16.0.10 172.16.0.11"},
			flow{"the host", c.in, "udp", "", "192.0.2.1:7000", "host 172.16.0.11"})...)
		checkFlows(t, "before the flush", flow{"the gateway", c.in, "udp4", "", b.gateway() + ":7000", "host 172.16.0.11"})
		if err := b.n.filters.forgetStrays(); err != nil {
			t.Fatal(err)
		}
		for _, to := range []struct{ addr, port string }{
			{"192.0.2.1", "8080"}, {"192.0.2.1", "7000"}, {lanHost6, "8080"}, {lanHost6, "7000"}, {b.gateway(), "7000"},
		} {
			if err := b.hostSays("dport="+to.port, "conntrack", "-L", "--orig-dst", to.addr, "-p", "udp", "--orig-port-dst", to.port); err != nil {
				t.Errorf("the connection to port %s of %s was deleted: %v", to.port, to.addr, err)
			}
		}
	})
}

// TestUDPPortsAfterReload: a client whose first datagram arrives while the rules are gone reaches
// the published port once they are back, although it never stops sending.
func TestUDPPortsAfterReload(t *testing.T) {
	t.Parallel()
	b := newBed(t).withUplink6().ensure().switchIPv6(prefixA)
	c := b.publishesBoth("172.16.0.10", "53:80/udp")
	if err := b.n.ports.forgetMoved(t.Context()); err != nil { // the flush that follows a start
		t.Fatal(err)
	}
	b.host.Run(t, "nft", "flush ruleset; table inet own { chain input { type filter hook input priority 0; ct state new accept; }; }")
	client4, client6 := b.talker(), dialUDP6(t, b.lan.Outside.Do, "["+lanHost6+"]:53")
	if c.led(client4) == nil || c.led(client6) == nil {
		t.Fatal("an answer while the rules are gone")
	}
	b.run()
	wait.Until(t, "the container answers by IPv4", func() error { return c.led(client4) })
	wait.Until(t, "the container answers by IPv6", func() error { return c.led(client6) })
}
