package project

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/ipam"
)

func apply(t *testing.T, s *ipam.State, commands ...ipam.Command) {
	t.Helper()
	data, err := ipam.Envelope{Commands: commands}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.Apply(s.Index()+1, data)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range out.Results {
		if r.Err != nil {
			t.Fatalf("%+v: %v", commands[i], r.Err)
		}
	}
}

// TestUnrecordedServices checks which running containers count as services of a machine without a record.
func TestUnrecordedServices(t *testing.T) {
	t.Parallel()
	const node = ipam.NodeID("00000000000000000000000000000001")
	s := ipam.New()
	apply(t, s,
		ipam.InitCluster{ClusterID: "00112233445566778899aabbccddeeff", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: node, Name: "a", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: node, Network: ipam.DefaultNetwork})
	subnet, _ := s.SubnetIn(ipam.DefaultNetwork, node)
	fence, addr := ipam.Fence{Subnet: subnet.SubnetKey, Node: node, Epoch: subnet.Epoch}, subnet.Prefix.Addr().Next()
	for _, c := range []struct{ service, hostname, primary string }{
		{"db", "shop-db-1", ""},
		{"dry-run", "shop-dry-run-1", ""},
		{"test-run", "test-run", ""},
		{"db-run", "shop-db-run-0123456789ab", ""},   // a one-off container of Docker
		{"web-run", "", "shop-web-run-0123456789ab"}, // a one-off container of nerdctl
	} {
		addr = addr.Next()
		owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: c.service, Interface: "eth0", Created: 1}
		apply(t, s, ipam.BindLease{Fence: fence, Addr: addr, Owner: owner, Hostname: c.hostname},
			ipam.SetLeaseNames{Fence: fence, Addr: addr, Owner: owner, Names: ipam.LeaseNames{Project: "shop", Primary: c.primary}},
			ipam.SetService{Fence: fence, Addr: addr, Owner: owner, Service: ipam.Service{Name: c.service}})
	}
	got := Local("shop", Placements(s, nil, node, nil)).Services
	if want := []string{"db", "dry-run", "test-run"}; !slices.Equal(got, want) {
		t.Errorf("the services are %q, want %q", got, want)
	}
}
