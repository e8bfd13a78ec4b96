package health

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/raftstore/holder"
)

func TestAddressesOfAllNetworks(t *testing.T) {
	t.Parallel()
	roomy, full := holder.Counts{Attached: 1, Free: 200}, holder.Counts{Attached: 5}
	for _, tt := range []struct {
		first, second holder.Counts
		state         api.CheckState
		ends          string
	}{
		{roomy, roomy, api.OK, "172.16.0.0/22: 1 used, 0 cooling, 200 free"},
		{roomy, full, api.Warn, "network shop is running out of addresses on this node, 172.20.0.0/29: 5 used, 0 cooling, 0 free"},
		{roomy, holder.Counts{Attached: 2, Provisional: 2, Free: 200}, api.Warn, "2 not replicated yet"},
		{full, roomy, api.Err, "new containers are rejected"},
		{full, full, api.Err, "5 used, 0 cooling, 0 free"},
	} {
		var got api.Check
		checkAddresses([]networks.Usage{
			{Network: "default", Subnet: netip.MustParsePrefix("172.16.0.0/22"), Counts: tt.first},
			{Network: "shop", Subnet: netip.MustParsePrefix("172.20.0.0/29"), Counts: tt.second},
		}, func(string) int { return 0 }, func(_ string, state api.CheckState, reason string, fixes ...string) {
			got.State, got.Reason, got.Fix = state, reason, strings.Join(fixes, "")
		})
		if isFull := tt.state == api.Err; isFull != strings.Contains(got.Fix, "stellar ipam check") {
			t.Errorf("%+v, %+v: the state %s has the fix %q", tt.first, tt.second, got.State, got.Fix)
		}
		if got.State != tt.state || !strings.HasSuffix(got.Reason, tt.ends) {
			t.Errorf("%+v, %+v: %+v, want %s … %s", tt.first, tt.second, got, tt.state, tt.ends)
		}
	}
}

func TestFinishedContainersFillNoSubnet(t *testing.T) {
	t.Parallel()
	full := networks.Usage{Network: "default"}
	full.Bound = 100
	for reclaimable, want := range map[int]api.CheckState{0: api.Err, 1: api.Warn, 50: api.OK} {
		checkAddresses([]networks.Usage{full}, func(string) int { return reclaimable }, func(_ string, state api.CheckState, reason string, _ ...string) {
			if state != want {
				t.Errorf("%d finished containers: %s (%s), want %s", reclaimable, state, reason, want)
			}
		})
	}
}
