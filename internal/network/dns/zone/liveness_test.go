package zone

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

func askDefault(z *Zone, name string) string {
	return dnstest.Values(z.ask(dns.Question{Name: name + ".default." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9")).RRs)
}

// TestDoubtfulMachine: behind a dead relay, a container gives way to its replicas and keeps its name.
func TestDoubtfulMachine(t *testing.T) {
	t.Parallel()
	for _, p := range []monitor.Peer{{State: monitor.Dead, RelayDown: true}, {State: monitor.Unknown, Missing: true}} {
		z := someZone(true)
		z.SetPeers(monitor.Snapshot{nodeB: p})
		if web, own := askDefault(z, "web"), askDefault(z, "web-2"); web != "172.16.0.3" || own != "172.16.4.3" {
			t.Errorf("%+v: web is %q, web-2 %q", p, web, own)
		}
	}
}

// TestDemand: the monitor learns which machines have replicas, and which are asked for.
func TestDemand(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	ids, revision := z.Replicated(0)
	if diff := cmp.Diff(map[ipam.NodeID]bool{nodeA: true, nodeB: true, nodeC: true}, ids); diff != "" {
		t.Error(diff)
	}
	// Two replicas on one machine are none elsewhere.
	z.Apply(Update{Gone: []netip.Addr{addr("172.16.0.3"), addr("172.16.0.5")}})
	ids, _ = z.Replicated(revision)
	if !ids[nodeC] || ids[nodeB] {
		t.Errorf("replicated: %v", ids)
	}
	z.SetPeers(monitor.Snapshot{nodeB: {State: monitor.Dead}})
	askDefault(z, "web-2")
	z.Replace(someZone(true))
	if first, second := z.TakeAsked(), z.TakeAsked(); !slices.Equal(first, []ipam.NodeID{nodeB}) || second != nil {
		t.Errorf("asked: %v, then %v", first, second)
	}
}
