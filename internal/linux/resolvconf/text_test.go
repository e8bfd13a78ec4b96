package resolvconf

import (
	"net/netip"
	"strings"
	"testing"
)

func TestConf(t *testing.T) {
	t.Parallel()
	servers := []netip.Addr{gateway}
	if got := string(conf(servers, []string{"default.stellar.internal", "lan", "lan", "a\nnameserver 192.0.2.9"}, nil)); got != head+wantBody {
		t.Errorf("%q", got)
	}
	if got := string(conf(servers, nil, nil)); strings.Contains(got, "search") {
		t.Errorf("without domains: %q", got)
	}
	if got := string(conf(servers, nil, []string{"timeout:1", "ndots:5", "timeout:1"})); !strings.HasSuffix(got, "\noptions timeout:1 ndots:5\n") {
		t.Errorf("with options: %q", got)
	}
	long := strings.Repeat("a", 60) + ".example"
	for line := range strings.Lines(string(conf(servers, []string{long + "1", long + "2", long + "3", long + "4", long + "5"}, nil))) {
		if !strings.HasPrefix(line, "#") && len(line) > maxSearch+len("search\n") {
			t.Errorf("%d characters are searched", len(line))
		}
	}
}

func TestHosts(t *testing.T) {
	t.Parallel()
	extra := []HostEntry{{netip.MustParseAddr("192.0.2.8"), "extra"}}
	for _, tc := range []struct {
		name, old, want string
		extra           []HostEntry
	}{
		{name: "none", want: wantHosts},
		{name: "no last line feed", old: "127.0.0.1 localhost", want: "127.0.0.1 localhost\n" + wantLine},
		{name: "our own of before", old: "127.0.0.1 localhost\n172.16.0.3 web " + mark + "\n# end\n", want: "127.0.0.1 localhost\n# end\n" + wantLine},
		{name: "nerdctl's peers", old: "192.0.2.1 mine\n" + clientHosts, extra: extra, want: "192.0.2.1 mine\n127.0.0.1 localhost\n192.0.2.8 extra\n" + wantLine},
		{name: "our copy of nerdctl's peers", old: clientHosts + wantLine, want: "127.0.0.1 localhost\n" + wantLine},
		{name: "while nerdctl rewrites it", extra: extra, want: localhost + "192.0.2.8 extra\n" + wantLine},
		{name: "of another address", old: "127.0.0.1 localhost\n172.16.0.8 web\n", want: "127.0.0.1 localhost\n172.16.0.8 web\n" + wantLine},
	} {
		c := wanted(0)
		c.ExtraHosts = tc.extra
		if got := string(hosts([]byte(tc.old), c)); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
		if got := hosts([]byte(tc.want), c); string(got) != tc.want {
			t.Errorf("%s: again: %q", tc.name, got)
		}
	}
}

func TestNerdctlDefaults(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"nameserver 127.0.0.1\nnameserver 192.0.2.1\n": "192.0.2.1",
		"nameserver 127.0.0.53\n":                      "192.0.2.53",
		"nameserver 127.0.0.1\n":                       "8.8.8.8",
	} {
		root := folder(t, map[string]string{"etc/resolv.conf": host, "run/systemd/resolve/resolv.conf": "nameserver 192.0.2.53\n"})
		if got := NerdctlDefaults(root).Servers; got[0].String() != want {
			t.Errorf("%q: %v, want %s first", host, got, want)
		}
	}
}
