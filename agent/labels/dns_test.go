package labels

import (
	"fmt"
	"testing"
)

func TestSetDNS(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"true": "false []", "false": "true []", "192.0.2.1, 2001:db8::1": "false [192.0.2.1 2001:db8::1]",
		"": "rejected", "192.0.2.1,": "rejected", "192.0.2.1:53": "rejected", "dns.example": "rejected", "224.0.0.251": "rejected", "fe80::1%eth0": "rejected",
	} {
		var w Wish
		got := "rejected"
		if w.Set(DNS, value) == nil {
			got = fmt.Sprint(w.OwnDNS, w.Resolvers)
		}
		if got != want {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
}
