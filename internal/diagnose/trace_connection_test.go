package diagnose

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
)

func TestParseTCPPort(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]uint16{"80": 80, "65535/tcp": 65535, "": 0, "0": 0, "65536": 0, "-1": 0, "http": 0, "80-81": 0, "53/udp": 0} {
		if got, err := parseTCPPort(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}

// TestAnswerWithoutPort checks that the port is reported as untested if the peer returns only ping results.
func TestAnswerWithoutPort(t *testing.T) {
	t.Parallel()
	answer := api.TraceSide{Leave: []api.TraceHop{{State: api.TraceOK}}, Probe: &api.TraceProbe{Sent: 20, Received: 20}}
	listens := &api.TraceHop{State: api.TraceOK}
	if got := trace.WithConnection(api.Trace{}, connectionHop("home", 80, answer, nil), listens, nil); !strings.Contains(got.Unjudged, "no result") {
		t.Errorf("the trace is %+v", got)
	}
}
