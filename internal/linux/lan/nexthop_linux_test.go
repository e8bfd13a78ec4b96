package lan_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestProbeNextHop: a peer on the link and the gateway learn the host's MAC address again, and a static entry stays.
func TestProbeNextHop(t *testing.T) {
	t.Parallel()
	network := testx.NewLAN(t, 2)
	host := network.Hosts[0]
	macOf := func(ns *testx.NetNS, link string) string {
		return strings.Fields(ns.Run(t, "ip", "-br", "link", "show", "dev", link))[2]
	}
	probe := func(addr string) {
		if err := host.Do(func() error { return lan.ProbeNextHop(netip.MustParseAddr(addr)) }); err != nil {
			t.Fatal(err)
		}
	}
	for _, hop := range []struct {
		ns                  *testx.NetNS
		link, addr, towards string
	}{
		{network.Hosts[1], "eth0", "192.0.2.2", "192.0.2.2"},
		{network.Outside, "lan", "192.0.2.254", "198.51.100.1"},
	} {
		probe(hop.towards) // A missing entry is no error.
		host.Run(t, "ip", "neigh", "replace", hop.addr, "dev", "eth0", "lladdr", macOf(hop.ns, hop.link), "nud", "stale")
		hop.ns.Run(t, "ip", "neigh", "replace", "192.0.2.1", "dev", hop.link, "lladdr", "02:00:00:00:00:99", "nud", "stale")
		wait.Until(t, hop.addr+" learns the MAC address", func() error {
			probe(hop.towards)
			if entry := hop.ns.Run(t, "ip", "neigh", "show", "192.0.2.1"); !strings.Contains(entry, macOf(host, "eth0")) {
				return fmt.Errorf("its entry is %s", entry)
			}
			return nil
		})
	}

	host.Run(t, "ip", "neigh", "add", "192.0.2.9", "dev", "eth0", "lladdr", "02:00:00:00:00:09", "nud", "permanent")
	wait.Until(t, "the static entry is older than a recent confirmation", func() error {
		var used, confirmed int
		_, ages, _ := strings.Cut(host.Run(t, "ip", "-s", "neigh", "show", "192.0.2.9"), "used ")
		if _, err := fmt.Sscanf(ages, "%d/%d", &used, &confirmed); err != nil || confirmed < 3 {
			return fmt.Errorf("its ages are %s", ages)
		}
		return nil
	})
	probe("192.0.2.9")
	if entry := host.Run(t, "ip", "neigh", "show", "192.0.2.9"); !strings.Contains(entry, "PERMANENT") {
		t.Errorf("the static entry has become %s", entry)
	}
}
