package resolvconf

import (
	"net/netip"
	"strings"
	"testing"
)

func TestConf(t *testing.T) {
	t.Parallel()
	servers := []netip.Addr{gateway}
	if got := string(conf(servers, []string{"default.stellar.internal", "lan"})); got != wantConf {
		t.Errorf("%q", got)
	}
	if got := string(conf(servers, nil)); strings.Contains(got, "search") {
		t.Errorf("without domains: %q", got)
	}
	long := strings.Repeat("a", 60) + ".example"
	for line := range strings.Lines(string(conf(servers, []string{long, long, long, long, long, long}))) {
		if !strings.HasPrefix(line, "#") && len(line) > maxSearch+len("search\n") {
			t.Errorf("%d characters are searched", len(line))
		}
	}
}

func TestHosts(t *testing.T) {
	t.Parallel()
	names := []string{"web.default.stellar.internal", "web"}
	for _, tc := range []struct{ name, old, want string }{
		{"none", "", wantHosts},
		{"no last line feed", "127.0.0.1 localhost", "127.0.0.1 localhost\n" + wantLine},
		{"our own of before", "127.0.0.1 localhost\n172.16.0.3 web " + mark + "\n# end\n", "127.0.0.1 localhost\n# end\n" + wantLine},
		{"nerdctl's", "172.16.0.7\t0123 web web.net\n", "172.16.0.7\t0123 web web.net\n"},
		{"of another address", "127.0.0.1 localhost\n172.16.0.8 web\n", "127.0.0.1 localhost\n172.16.0.8 web\n" + wantLine},
	} {
		if got := string(hosts([]byte(tc.old), own, names)); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
		if got := hosts([]byte(tc.want), own, names); string(got) != tc.want {
			t.Errorf("%s: again: %q", tc.name, got)
		}
	}
}
