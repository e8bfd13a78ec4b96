package netsetup

import (
	"errors"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// TestQuiet: what one container sends to all, to a group or to an address that
// nobody has is seen by no other, and neither is what the host sends so; ARP is
// answered by the bridge.
func TestQuiet(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	one, two := b.attach("172.16.0.2"), b.attach("172.16.0.3")
	foreign := b.foreignPort("172.16.0.5")
	mustPing(t, one, "172.16.0.5")
	two.run("ip", "neigh", "flush", "dev", "eth0")
	seen, elsewhere := newCapture(t, int(two.ns.file.Fd()), "eth0"), newCapture(t, foreign.FD, "eth0")
	raw, fromHost := newPacketSocket(t, int(one.ns.file.Fd()), "eth0", 0), newPacketSocket(t, b.host.FD, DefaultBridge, 0)
	nobody := netip.MustParseAddr("172.16.0.99")
	group := []byte{1, 0, 0x5e, 0, 0, 0xfb}
	for name, frame := range map[string][]byte{
		"broadcast":       ethernet(broadcastMAC, one.ep.MAC, 0x0800, udp4(one.spec.Addr, netip.MustParseAddr("172.16.3.255"), 9, 9)),
		"multicast":       ethernet(group, one.ep.MAC, 0x0800, udp4(one.spec.Addr, netip.MustParseAddr("224.0.0.251"), 9, 9)),
		"unknown address": ethernet(foreignMAC, one.ep.MAC, 0x0800, udp4(one.spec.Addr, nobody, 9, 9)),
		"ARP request":     ethernet(broadcastMAC, one.ep.MAC, 0x0806, arpPacket(1, one.ep.MAC, one.spec.Addr, make([]byte, 6), nobody)),
	} {
		raw.send(t, frame, 100)
		copy(frame[6:], bridgeMACFor(testNode))
		fromHost.send(t, frame, 100)
		time.Sleep(20 * time.Millisecond)
		if n := seen.take(); n > 0 {
			t.Errorf("%s: %d frames at another container", name, n)
		}
		if n := elsewhere.take(); n < 100 {
			t.Errorf("%s: %d frames at a port that is not ours: the test sees nothing", name, n)
		}
	}
	mustPing(t, two, "172.16.0.2", "172.16.0.1", "172.16.0.5")
	foreign.Run(t, "ping", "-n", "-c", "1", "-W", pingTimeout, "172.16.0.3")
}

// TestStolenAddress: a port that is not ours sends with a container's hardware
// address, and the bridge goes on to send that container's frames to it.
func TestStolenAddress(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	one, two := b.attach("172.16.0.2"), b.attach("172.16.0.3")
	foreign := b.foreignPort("172.16.0.5")
	raw := newPacketSocket(t, foreign.FD, "eth0", 0)
	raw.send(t, ethernet(broadcastMAC, two.ep.MAC, 0x0806, arpPacket(1, two.ep.MAC, two.spec.Addr, make([]byte, 6), one.spec.Addr)), 100)
	for range 20 {
		if err := one.pingOnce("172.16.0.3"); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEntriesRestored: what bridge and host know of an endpoint comes back, and
// what they know of one that is gone goes.
func TestEntriesRestored(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.AuditEvery = 300 * time.Millisecond }).ensure()
	one, two, gone := b.attach("172.16.0.2"), b.attach("172.16.0.3"), b.attach("172.16.0.4")
	b.run()
	gone.ns.Close()
	gone.kill()
	port, mac := one.ep.HostIfname, one.ep.MAC.String()
	for _, args := range [][]string{
		{"bridge", "fdb", "delete", mac, "dev", port, "master"},
		{"ip", "neigh", "delete", "172.16.0.2", "dev", DefaultBridge},
		{"bridge", "link", "set", "dev", port, "flood", "on"},
		{"bridge", "link", "set", "dev", port, "learning", "on"},
		{"ip", "link", "set", "dev", port, "type", "bridge_slave", "proxy_arp", "off"},
	} {
		b.host.Run(t, args[0], args[1:]...)
	}
	var once sync.Once
	wait.Until(t, "entries", func() error {
		once.Do(func() { one.run("ip", "neigh", "flush", "dev", "eth0") })
		var errs []error
		for want, show := range map[string][]string{
			mac + " dev " + port + " sticky master " + DefaultBridge + " static": {"bridge", "fdb"},
			"172.16.0.2 dev " + DefaultBridge + " lladdr " + mac + " PERMANENT":  {"ip", "neigh"},
			"learning off flood off": {"bridge", "-d", "link", "show", "dev", port},
			"proxy_arp on":           {"ip", "-d", "link", "show", "dev", port},
		} {
			errs = append(errs, b.hostSays(want, show...))
		}
		if b.hostSays("172.16.0.4", "ip", "neigh") == nil {
			errs = append(errs, errors.New("a neighbour of nobody"))
		}
		return errors.Join(errs...)
	})
	mustPing(t, one, "172.16.0.3")
	mustPing(t, two, "172.16.0.2")
}

// TestReplacedFDBEntry: the kernel announces a replaced entry as a new one, without a deletion.
// The repair does not wait for an audit.
func TestReplacedFDBEntry(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.AuditEvery = time.Hour }).ensure()
	one, two := b.attach("172.16.0.2"), b.attach("172.16.0.3")
	b.foreignPort("172.16.0.5")
	b.run()
	port, mac := one.ep.HostIfname, one.ep.MAC.String()
	for range 2 { // the audit at the start may undo the first change
		for _, entry := range []string{
			two.ep.HostIfname + " master static sticky", "cni0 master static sticky", port + " master static", port + " master dynamic",
		} {
			b.host.Run(t, "sh", "-c", "bridge fdb replace "+mac+" dev "+entry)
			wait.Until(t, "the repair of "+entry, func() error {
				return b.hostSays(mac+" dev "+port+" sticky master "+DefaultBridge+" static", "bridge", "fdb")
			})
		}
	}
	mustPing(t, two, "172.16.0.2")
}

// TestCloseTwice closes no descriptor that is another's by then.
func TestCloseTwice(t *testing.T) {
	b := newBed(t).ensure()
	n := b.network()
	if err := n.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	_ = n.Close()
	var files []*os.File
	for range 64 {
		files = append(files, b.open("/proc/self/status"))
	}
	_ = n.Close()
	for _, f := range files {
		if _, err := f.Stat(); err != nil {
			t.Fatalf("a descriptor was closed by somebody else: %v", err)
		}
	}
}
