package portforward

import (
	"slices"
	"testing"
)

func TestOtherBridges(t *testing.T) {
	t.Parallel()
	var s Spec
	for _, bridge := range []string{"docker0", "br-st0123", "br-4567"} {
		s.Targets = append(s.Targets, Target{Destination: Destination{Delivery: Delivery{Bridge: bridge, BridgePort: "veth0"}}})
	}
	if got, want := s.OtherBridges("br-st"), []string{"br-4567", "docker0"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
