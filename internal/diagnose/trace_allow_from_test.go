package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/ipam"
)

func TestWiderAllowListHasCaveat(t *testing.T) {
	t.Parallel()
	source := netip.MustParseAddr("172.17.0.2")
	for _, tt := range []struct {
		name        string
		wall        trace.Policy
		fix, effect string
	}{
		{"an unlisted source", ingressOf("shop", ipam.AllowNone, source, false), "stellar network set shop --allow-from 172.17.0.2", "opens every port"},
		{"another Docker network", guestPolicy("shop", ipam.AllowPrivate, source, "docker0"), "stellar network set shop --allow-from 172.17.0.2", "closes them to other private addresses"},
	} {
		hop := trace.Admission("a", api.TraceEnd{Address: source}, tt.wall)[0]
		if hop.Mend != tt.fix || !strings.Contains(hop.Caveat.Effect, tt.effect) {
			t.Errorf("%s: the fix is %q with the caveat %+v, want %q with the effect %q", tt.name, hop.Mend, hop.Caveat, tt.fix, tt.effect)
		}
		if strings.Contains(hop.Detail, tt.effect) {
			t.Errorf("%s: the message repeats the caveat: %s", tt.name, hop.Detail)
		}
	}
}
