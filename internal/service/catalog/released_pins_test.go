package catalog

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/linux/bridgepin"
)

// TestReleasedPins checks that the state file written by release 2efd1585 loads with the Docker addresses of a connected
// network, and with their bridge ports.
func TestReleasedPins(t *testing.T) {
	t.Parallel()
	file := newStateFile("../../../testdata/raft/2efd1585")
	s, err := file.load()
	if err != nil {
		t.Fatal(err)
	}
	var containers []string
	for _, r := range s.inBoot("7ce521e2-0cf8-4062-bf00-a6bb34a235c8").Reports["shop-default"] {
		for _, c := range r.Containers {
			containers = append(containers, c.Name+" "+c.Address.String()+" "+c.DockerNetwork+" "+c.DockerAddress.String())
		}
	}
	want := []string{"shop-db-1 10.79.252.3 shop_default 172.18.0.3/16", "shop-web-1 10.79.252.2 shop_default 172.18.0.2/16"}
	if !slices.Equal(containers, want) {
		t.Errorf("containers = %q, want %q", containers, want)
	}
	pins := []bridgepin.Pin{
		{Addr: netip.MustParseAddr("172.18.0.2"), Port: "veth5bc2d4b"},
		{Addr: netip.MustParseAddr("172.18.0.3"), Port: "veth89ba6b0"},
	}
	if !slices.Equal(s.Pins, pins) {
		t.Errorf("pins = %v, want %v", s.Pins, pins)
	}
}
