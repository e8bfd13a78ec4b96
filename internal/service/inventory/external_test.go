package inventory

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

func TestExternalServicesOfAllNodes(t *testing.T) {
	t.Parallel()
	const home = ipam.NodeID("ffffffffffffffffffffffffffffffff")
	state := ipam.New()
	mustApply(t, state,
		ipam.InitCluster{ClusterID: lone.Cluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: home, Name: "home", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: home, Network: ipam.DefaultNetwork})
	subnet, _ := state.SubnetIn(ipam.DefaultNetwork, home)
	addr := subnet.Gateway()
	for _, namespace := range []string{external.Namespace, "podman"} {
		addr = addr.Next()
		mustApply(t, state, ipam.BindLease{Fence: subnet.Fence(), Addr: addr, Owner: ipam.Owner{Kind: ipam.OwnerCNI, Namespace: namespace, ID: "nas", Interface: "eth0"}})
	}
	reports := map[string]report{
		"home":  {err: errNoAnswer},
		"attic": {external: []api.ExternalService{{Name: "printer", Node: "forged", Local: true, State: api.ExternalSilent}}},
	}
	addUnreported(state, reports)
	own := []api.ExternalService{{Name: "zigbee", Node: "server", Local: true, State: api.ExternalAnswering}}
	var got []string
	for _, s := range joinReports(report{external: own}, reports, clusterView{}).External {
		got = append(got, fmt.Sprint(s.Name, " ", s.Node, " ", s.Local, " ", s.State))
	}
	if diff := cmp.Diff([]string{"nas home false unknown", "printer attic false silent", "zigbee server true answering"}, got); diff != "" {
		t.Error(diff)
	}
}

func mustApply(t *testing.T, state *ipam.State, commands ...ipam.Command) {
	t.Helper()
	entry, err := ipam.Envelope{Commands: commands}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	outcome, err := state.Apply(state.Index()+1, entry)
	if err != nil {
		t.Fatal(err)
	}
	for _, result := range outcome.Results {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}
