package replica

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestOverrules(t *testing.T) {
	t.Parallel()
	const id, other = "0123456789abcdef0123456789abcdef", "fedcba9876543210fedcba9876543210"
	data, err := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: id, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
	}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	state := ipam.New()
	if _, err := state.Apply(5, data); err != nil {
		t.Fatal(err)
	}
	generation := PositionOf(state).Generation
	for _, tt := range []struct {
		name  string
		view  View
		saved Position
		want  bool
	}{
		{"nothing saved", View{State: ipam.New()}, Position{}, true},
		{"empty replica", View{State: ipam.New()}, Position{id, generation, 0, 1}, false},
		{"same position", View{State: state}, Position{id, generation, 0, 5}, true},
		{"older replica", View{State: state}, Position{id, generation, 0, 6}, false},
		{"older replica, no cluster in the file", View{State: state}, Position{"", generation, 0, 6}, false},
		{"replica from before a restore", View{State: state}, Position{id, generation + 1, 7, 1}, false},
		{"other cluster", View{State: state}, Position{other, generation + 1, 7, 9}, true},
		{"caught up", View{State: state, CaughtUp: true}, Position{id, generation + 1, 7, 9}, true},
	} {
		if got := tt.view.Overrules(tt.saved); got != tt.want {
			t.Errorf("%s: Overrules = %t", tt.name, got)
		}
	}
}
