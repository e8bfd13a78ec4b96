package trace

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/external"
)

func TestUnansweredPingsLeaveTheVerdictToTheDevice(t *testing.T) {
	t.Parallel()
	nas := api.TraceEnd{Kind: api.TraceContainer, Node: "home", Namespace: external.Namespace, Container: "nas"}
	here := &api.TraceSide{Node: "server", Probe: &api.TraceProbe{Sent: 20}}
	pinged := Join(api.TraceEnd{Node: "server"}, nas, here, &api.TraceSide{Node: "home"}, nil)
	if !ReachesLease(pinged) {
		t.Fatalf("the trace ends before the device: %+v", pinged.Cause)
	}
	if got := WithExternal(pinged, ExternalSide("home", "nas", nil, "answers")); got.Cause != nil || got.Hops[0].State != api.TraceWarn {
		t.Errorf("with a device that only ignores pings, got %+v", got)
	}
	silent := []cause.Finding{{Code: cause.DeviceSilent, Message: "off", Mend: "switch it on"}}
	if got := WithExternal(pinged, ExternalSide("home", "nas", silent, "")); got.Cause.Code != cause.DeviceSilent || len(got.Further) > 0 {
		t.Errorf("with an absent device, got the causes %+v and %+v", got.Cause, got.Further)
	}
}
