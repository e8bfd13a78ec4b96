package check

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/inuse"
)

// TestNamedNetworkOverlaps: a network outside the cluster's range is checked like that range.
func TestNamedNetworkOverlaps(t *testing.T) {
	t.Parallel()
	p := netip.MustParsePrefix
	for want, change := range map[string]func(*Facts){
		"this node's subnet 10.99.0.0/26": func(f *Facts) { f.Tables = append(f.Tables, connected("10.99.0.0/28", unix.RT_TABLE_MAIN)) },
		"the subnet 10.99.0.64/26 of":     func(f *Facts) { f.Tables = append(f.Tables, connected("10.99.0.64/28", unix.RT_TABLE_MAIN)) },
		"range 10.99.0.0/16, but belongs": func(f *Facts) { f.Uses = []inuse.Use{{Addr: netip.MustParseAddr("10.99.7.7"), How: "a name server"}} },
	} {
		f := healthy()
		f.Others, f.Own, f.Subnets = []netip.Prefix{p("10.99.0.0/16")}, []netip.Prefix{p("10.99.0.0/26")}, []netip.Prefix{f.Subnet}
		f.Peers[0].Others = []netip.Prefix{p("10.99.0.64/26")}
		change(&f)
		if got := evaluate(f); len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("got %+v, want one finding with %q", got, want)
		}
	}
}
