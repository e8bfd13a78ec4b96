package server

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
)

// TestOnlyProbeConnects checks that TraceSide opens a real TCP connection only if the Probe field is set. A request
// without Probe must send no packets, because any cluster member may make such a request.
func TestOnlyProbeConnects(t *testing.T) {
	_, c, _ := fixture(t)
	end := api.TraceEnd{Kind: api.TraceContainer, Address: netip.MustParseAddr("172.16.0.2")}
	spec := api.TraceSideSpec{Local: end, Remote: end, Port: 80, Connect: true}
	if _, err := c.TraceSide(t.Context(), spec); api.CodeOf(err) != api.CodeInvalid {
		t.Errorf("a connection without a probe: %v", err)
	}
	spec.Probe = true
	if _, err := c.TraceSide(t.Context(), spec); err != nil {
		t.Errorf("a connection with a probe: %v", err)
	}
}
