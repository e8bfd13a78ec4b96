package feeder

import (
	"encoding/json"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// TestAAAAIsKept checks that a container's AAAA record is served from each source: the replicated state, a peer's
// report and the saved zone. The record must disappear when IPv6 is switched off.
func TestAAAAIsKept(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	want := func(when string, z *zone.Zone, name, address string) {
		t.Helper()
		if a := z.Resolve(dns.Question{Name: zone.HostName(name, ipam.DefaultNetwork), Qtype: dns.TypeAAAA}, subnetA.Prefix.Addr()); dnstest.Values(a.RRs) != address {
			t.Errorf("%s: AAAA of %s is %q, want %q", when, name, dnstest.Values(a.RRs), address)
		}
	}
	own := endpointAt("own", "172.16.0.2")
	own.Names.AAAA = true
	b.endpoints = []directory.Lease{own}
	b.mark("own", "172.16.0.2", ipam.Attached)
	b.mark("db", "172.16.4.2", ipam.Attached)
	b.apply(ipam.SetIPv6{On: new(true), Prefix: prefix6},
		ipam.SetLeaseNames{Fence: fenceAt("172.16.4.2"), Addr: addr("172.16.4.2"), Owner: ownerOf("db"), Names: ipam.LeaseNames{AAAA: true}})
	b.sync()
	want("with a leader", b.server.Zone(), "db", "fd12::ac10:402")
	b.View(func(s *ipam.State) {
		if l, _ := s.Lease(own.Addr); !s.LeaseNames(l).AAAA {
			t.Error("the other nodes do not learn of this node's label")
		}
	})

	data, err := json.Marshal(b.server.Zone().All())
	var saved zone.Update
	if err != nil || json.Unmarshal(data, &saved) != nil {
		t.Fatalf("the zone cannot be saved: %v", err)
	}
	restarted := zone.NewZone()
	restarted.Apply(saved)
	want("without an agent", restarted, "db", "fd12::ac10:402")

	newest := b.state
	b.state, b.led, b.caughtUp = ipam.New(), false, false
	b.endpoints[0].Known, b.endpoints[0].Names = false, ipam.LeaseNames{}
	b.restart()
	b.sync()
	want("with an empty state", b.server.Zone(), "db", "fd12::ac10:402")
	want("before the labels are read", b.server.Zone(), "own", "fd12::ac10:2")

	b.peer = new(reportOf("db=172.16.4.2", "new=172.16.4.3"))
	h := b.peer.Hosts[addr("172.16.4.3")]
	h.AAAA = true
	b.peer.Hosts[h.Addr] = h
	b.poll()
	b.poll()
	want("without a leader", b.server.Zone(), "new", "fd12::ac10:403")
	want("after the label has gone", b.server.Zone(), "db", "")

	b.state, b.led, b.caughtUp = newest, true, true
	b.sync()
	b.apply(ipam.SetIPv6{On: new(false)})
	b.feeder.Applied([]ipam.Delta{ipam.ClusterPut{}})
	b.sync()
	want("switched off", b.server.Zone(), "own", "")
}
