package trace

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// TestWithIsolationFix replaces the grant for all ports that a node of an earlier release suggests.
func TestWithIsolationFix(t *testing.T) {
	t.Parallel()
	wide := withHop(api.Trace{}, broken(cause.NetworkApart, "stellar network allow a b", "isolated").hop("old", whatNetworks, "b"))
	const narrow = "stellar network allow a b --port tcp/80"
	if c := WithIsolationFix(wide, "a note", narrow).Cause; c.Mend != narrow || c.Message != "isolated; a note" {
		t.Errorf("the cause is %+v", c)
	}
}

func TestAnyListener(t *testing.T) {
	t.Parallel()
	var sockets []netip.AddrPort
	for _, s := range []string{"127.0.0.11:40000", "[::1]:9000", "[::]:5432", "0.0.0.0:5432", "172.18.0.2:80"} {
		sockets = append(sockets, netip.MustParseAddrPort(s))
	}
	if h := AnyListener("a", sockets[:2]); h != nil {
		t.Errorf("only on loopback: %+v", h)
	}
	if h := AnyListener("a", sockets[:4]); h == nil || h.Subject != "5432" || h.State != api.TraceOK {
		t.Errorf("one port: %+v", h)
	}
	if h := AnyListener("a", sockets); h == nil || h.Subject != "80" || h.State != api.TraceUnknown {
		t.Errorf("two ports: %+v", h)
	}
}
