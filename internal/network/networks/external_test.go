package networks

import (
	"testing"

	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

func TestExternalServicesInANetwork(t *testing.T) {
	t.Parallel()
	s := state(t, ipam.RegisterNode{Node: serverNode, Name: "server", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: serverNode, Network: ipam.DefaultNetwork})
	subnet, _ := s.SubnetIn(ipam.DefaultNetwork, serverNode)
	addr := subnet.Gateway()
	bind := func(owner ipam.Owner, name string) {
		addr = addr.Next()
		entry, err := ipam.Envelope{Commands: []ipam.Command{ipam.BindLease{Fence: subnet.Fence(), Addr: addr, Owner: owner, Hostname: name}}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Apply(s.Index()+1, entry); err != nil {
			t.Fatal(err)
		}
	}
	bind(web("relay"), "NAS")
	if got := externalServicesHint(s, ipam.DefaultNetwork); got != "" {
		t.Errorf("the hint for a network with a container: %s", got)
	}
	for _, name := range []string{"printer", "nas"} {
		bind(ipam.Owner{Kind: ipam.OwnerCNI, Namespace: external.Namespace, ID: name, Interface: "eth0"}, name)
	}
	want := "remove its external services first: on node server: `stellar service rm nas && stellar service rm printer`"
	if got := externalServicesHint(s, ipam.DefaultNetwork); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := LeasesNamed(s, ipam.DefaultNetwork, "nas"); len(got) != 2 {
		t.Errorf("the leases named nas: %v", got)
	}
	if got := LeasesNamed(s, "proxy", "nas"); len(got) != 0 {
		t.Errorf("the leases named nas in another network: %v", got)
	}
}
