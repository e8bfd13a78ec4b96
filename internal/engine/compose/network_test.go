package compose

import (
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

func TestNetworkName(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"shop_default": "shop-default", "my-shop_back": "my-shop-back", "proxy": "proxy", "a-b": "a-b"} {
		if got := NetworkName(name); got != want {
			t.Errorf("NetworkName(%q) = %q, want %q", name, got, want)
		}
	}
	long := strings.Repeat("x", 40)
	seen := map[string]string{}
	for _, name := range []string{
		"a-b_c", "a_b-c", "a_b_c", "A-b_c", "a.b_c", "a__b", "a_", "_a", "1_default", "default", "node", "host", "true", "", "ü", "-", long + "_a", long + "_b",
	} {
		got := NetworkName(name)
		if err := ipam.CheckNewNetworkName(got); err != nil || got == ipam.DefaultNetwork {
			t.Errorf("NetworkName(%q) = %q: %v", name, got, err)
		}
		if other, taken := seen[got]; taken {
			t.Errorf("%q and %q both become %s", name, other, got)
		}
		seen[got] = name
	}
}
