package hint_test

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

func TestChecked(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr("fd00::1")
	for _, tt := range []struct{ complete, incomplete string }{
		{cause.FixNeighbour(addr, "eth0"), cause.FixNeighbour(netip.Addr{}, "eth0")},
		{cause.FixNeighbour(addr, "eth0"), cause.FixNeighbour(addr, "")},
		{cause.FixDuplicate(addr, "eth0"), cause.FixDuplicate(addr, "")},
		{cause.FixRuleTo(netip.MustParsePrefix("::/0"), 100).Text, cause.FixRuleTo(netip.Prefix{}, 100).Text},
		{cause.FixPeerAgent("a"), cause.FixPeerAgent("")},
		{cause.FixRPFilter("eth0.7").Text, cause.FixRPFilter("").Text},
		{"`stellar node rm a`; then wait", "`stellar node rm `; then wait"},
		{"ss -ltnp sport = :9640", "ping " + netip.AddrPort{}.String()},
		{`iptables -D INPUT -m comment --comment "a  b ; c" -j DROP`, "ip link set %!s(MISSING) up"},
	} {
		if got := hint.Checked(tt.complete); got != tt.complete {
			t.Errorf("%q became %q", tt.complete, got)
		}
		if got := hint.Checked(tt.incomplete); got != hint.Unknown {
			t.Errorf("%q became %q", tt.incomplete, got)
		}
		if got := hint.Checked(tt.complete + "; or " + tt.incomplete + "; or wait"); got != tt.complete {
			t.Errorf("%q as an alternative became %q", tt.incomplete, got)
		}
	}
	if got := hint.Checked(""); got != "" {
		t.Errorf("no hint became %q", got)
	}
}
