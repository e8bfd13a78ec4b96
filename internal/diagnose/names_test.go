package diagnose

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// TestTargetWithNamesake looks up "panel", which both machines have, for a source on the machine "here".
func TestTargetWithNamesake(t *testing.T) {
	t.Parallel()
	at := func(node ipam.NodeID, host byte, name string) entry {
		l := ipam.Lease{Addr: addrIn("front", host), Owner: ipam.Owner{Namespace: "moby", ID: string(node) + name, Interface: "stellar0"}, Subnet: ipam.SubnetKey{Network: "front"}}
		return leaseEntry(ipam.Node{ID: node}, l, ipam.LeaseNames{Primary: name})
	}
	proxy, own, other := at("here", 2, "proxy"), at("here", 3, "panel"), at("there", 4, "panel")
	d := nameTable{
		topology: testTopology, source: proxy, endpoints: []entry{proxy, other, own},
		nodeName: func(id ipam.NodeID) string { return string(id) }, services: func() []api.ServiceInstance { return nil },
	}
	if got, err := d.findWithServices("panel"); err != nil || got.address != own.address {
		t.Errorf("panel is at %s (%v), want %s", got.address, err, own.address)
	}
	d.endpoints = []entry{proxy, other}
	m := zone.Meaning{Reason: zone.ReasonStopped, Problem: "panel does not run", Claims: []zone.Claim{{Node: "here", Container: own.ref.Container}}}
	if _, err := d.withoutNamesakes("panel", m); err == nil || !strings.Contains(err.Error(), m.Problem) {
		t.Errorf("while the local panel is stopped, the lookup returns %v", err)
	}
}
