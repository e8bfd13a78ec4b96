package trace

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/probe"
)

func TestProgramsBoundToInterfaces(t *testing.T) {
	t.Parallel()
	f := &Facts{Port: 81}
	for _, tt := range []struct {
		name        string
		devices     []string
		isNeighbour bool
		want        api.TraceState // of a refused connection; empty if no binding explains the refusal
	}{
		{name: "no socket"},
		{name: "unbound", devices: []string{""}},
		{name: "a second socket is unbound", devices: []string{"eth0", ""}},
		{name: "a socket on each interface", devices: []string{"eth0", "stellar0"}},
		{name: "Docker's interface", devices: []string{"eth0"}, want: api.TraceBroken},
		{name: "Docker's interface, from a neighbour", devices: []string{"eth0"}, isNeighbour: true, want: api.TraceWarn},
		{name: "loopback, from a neighbour", devices: []string{"lo"}, isNeighbour: true, want: api.TraceBroken},
	} {
		var got api.TraceState
		if listener := BoundListener(f, "stellar0", tt.devices, tt.isNeighbour); listener != nil {
			got = WithConnection(api.Trace{}, Connection("", netip.AddrPort{}, probe.Result{Outcome: probe.Refused}), listener, nil).Hops[0].State
		}
		if got != tt.want {
			t.Errorf("%s: the port is %q, want %q", tt.name, got, tt.want)
		}
		if missed := MissedByCapture(f, "stellar0", tt.devices); (len(missed) > 0) != (tt.want != "") {
			t.Errorf("%s: a capture gets the hops %+v", tt.name, missed)
		}
	}
}
