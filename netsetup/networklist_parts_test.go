package netsetup

import (
	"net/netip"
	"reflect"
	"testing"
)

// TestNetworkWithSeveralPrefixes: its prefixes reach each other and share its grants, also for a
// process that has read them from the kernel.
func TestNetworkWithSeveralPrefixes(t *testing.T) {
	t.Parallel()
	added := NetworkSpec{Name: staging.Name, Prefix: netip.MustParsePrefix("172.31.0.0/20"), PartOf: staging.Prefix}
	first, specs, grants := NetworkSpec{Prefix: oneNetwork.Network}, []NetworkSpec{staging, prod, added}, []Grant{{From: staging.Prefix, To: prod.Prefix}}
	for way, want := range map[[2]string]Reason{
		{"172.31.0.2", "172.31.240.2"}: SameNetwork, {"172.31.0.2", "10.99.0.2"}: Granted,
		{"10.99.0.2", "172.31.0.2"}: NotGranted, {"172.16.0.2", "172.31.0.2"}: NotGranted,
	} {
		if v, err := Judge(first, specs, grants, netip.MustParseAddr(way[0]), netip.MustParseAddr(way[1]), 0, 0); err != nil || v.Reason != want {
			t.Errorf("%s: %v, %v", way, v, err)
		}
	}
	told, err := newNetworkList(oneNetwork, specs, grants)
	if err != nil {
		t.Fatal(err)
	}
	recalled, err := parseNetworkList(oneNetwork, elementsOf(told))
	if err != nil || !reflect.DeepEqual(elementsOf(recalled), elementsOf(told)) || len(unconfined(told, recalled)) > 0 {
		t.Errorf("recalled %+v, %v", recalled, err)
	}

	// The prefixes now belong to two networks, and the kernel has refused that change.
	added.PartOf = netip.Prefix{}
	apart, err := newNetworkList(oneNetwork, []NetworkSpec{staging, prod, added}, append(grants, Grant{From: added.Prefix, To: prod.Prefix}))
	if failed := unconfined(apart, recalled); err != nil || !reflect.DeepEqual(failed, map[netip.Prefix]bool{staging.Prefix: true, added.Prefix: true}) {
		t.Errorf("failed: %v, %v", failed, err)
	}
}
