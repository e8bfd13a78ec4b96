package hostport

import (
	"net/netip"
	"testing"
)

func TestParseLocal(t *testing.T) {
	t.Parallel()
	lan, ula := netip.MustParsePrefix("192.168.56.0/24"), netip.MustParsePrefix("fd00::/64")
	for text, want := range map[string]Local{
		"192.0.2.1:9640":       At(netip.MustParseAddrPort("192.0.2.1:9640")),
		"[::]:9640":            At(netip.MustParseAddrPort("[::]:9640")),
		"eth1":                 {Interface: "eth1"},
		"enp0s8.100:700":       {Interface: "enp0s8.100", Port: 700},
		"192.168.56.0/24":      {Range: lan},
		"192.168.56.11/24:700": {Range: lan, Port: 700},
		"fd00::/64":            {Range: ula},
		"[fd00::/64]:700":      {Range: ula, Port: 700},
	} {
		got, err := ParseLocal(text)
		if err != nil || got != want {
			t.Errorf("ParseLocal(%q) = %#v, %v", text, got, err)
		}
		if again, err := ParseLocal(got.String()); err != nil || again != want {
			t.Errorf("%q is written as %q, which reads as %#v, %v", text, got, again, err)
		}
	}
	for _, text := range []string{
		"", "192.0.2.1", "192.0.2:9640", ":9640", "eth1:0", "eth1:x", "eth 1", "10.0.0.0/33", "a-name-of-16-byte", "db.example", "localhost:9640", "off",
	} {
		if got, err := ParseLocal(text); err == nil {
			t.Errorf("ParseLocal(%q) = %#v, want an error", text, got)
		}
	}
}
