package resolvconf

import (
	"fmt"
	"testing"
)

func TestParseResolvers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"nameserver 127.0.0.11\n":                                                           "{[127.0.0.11] [] false}",
		"nameserver 127.0.0.11\n# ExtServers: [host(192.0.2.53)]\n":                         "{[127.0.0.11] [] true}",
		"nameserver 127.0.0.11\n# ExtServers: [192.0.2.53 2001:db8::53]\n# Overrides: []\n": "{[127.0.0.11] [192.0.2.53 2001:db8::53] true}",
	} {
		if got, err := parseResolvers([]byte(text)); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v (%v), want %s", text, got, err, want)
		}
	}
}
