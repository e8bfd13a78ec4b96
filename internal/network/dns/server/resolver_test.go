package server

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
)

func TestResolverConfig(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "[127.0.0.1:53] []",
		"\ufeffnameserver fe80::1%eth0\r\nsearch Corp.Example lan. # office\r\n":                              "[[fe80::1%eth0]:53] [corp.example. lan.]",
		"nameserver x\nnameserver ::ffff:192.0.2.1\nnameserver ::2\nnameserver ::3\nnameserver ::4\nsearch .": "[192.0.2.1:53 [::2]:53 [::3]:53] []",
	} {
		path := filepath.Join(t.TempDir(), "resolv.conf")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := newResolver(path, func(netip.Addr) bool { return false })
		if got := fmt.Sprint(r.config()); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
