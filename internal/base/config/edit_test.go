package config

import (
	"strings"
	"testing"
)

func TestSet(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, in, key, value, want, err string }{
		{"replaces", "# mtu = 1\n  mtu=0 # old\nbridge = \"b\"\n", "mtu", "1400", "# mtu = 1\n  mtu = 1400\nbridge = \"b\"\n", ""},
		{"same name in a table", "[web]\nlisten = \"\"\n", "listen", "192.0.2.1:9640", "listen = \"192.0.2.1:9640\"\n[web]\nlisten = \"\"\n", ""},
		{"into a table", "[ Web ] # page\n[log]\n", "web.listen", "127.0.0.1:1", "[ Web ] # page\nlisten = \"127.0.0.1:1\"\n[log]\n", ""},
		{"new table", "mtu = 0", "hold.enabled", "OFF", "mtu = 0\n\n[hold]\nenabled = false\n", ""},
		{"dotted key", "log.level = \"info\"\n", " Log.Level", "debug ", "log.level = \"debug\"\n", ""},
		{"list", "[containerd]\n", "containerd.ignore-namespaces", "a, b", "[containerd]\nignore-namespaces = [\"a\", \"b\"]\n", ""},
		{
			"list on several lines", "[containerd]\nignore-namespaces = [\n  \"x\", # [old]\n]\n# stays\n", "containerd.ignore-namespaces", "a",
			"[containerd]\nignore-namespaces = [\"a\"]\n# stays\n", "",
		},
		{"string on several lines", "bridge = '''\nb'''\nmtu = 0\n", "bridge", "c", "bridge = \"c\"\nmtu = 0\n", ""},
		{"saved on Windows", "\ufeffmtu = 0\r\nbridge = \"b\"\r\n", "mtu", "1400", "mtu = 1400\nbridge = \"b\"\n", ""},
		{"text stays text", "mtu = 0\n", "data-dir", "/a\"\nmtu = 1", "data-dir = \"/a\\\"\\nmtu = 1\"\nmtu = 0\n", ""},
		{"port", "[tunnel]\n", "tunnel.port", "51820", "[tunnel]\nport = 51820\n", ""},
		{"unknown key", "mtu = 0\n", "web.lisen", "x", "", `did you mean "web.listen"`},
		{"table", "mtu = 0\n", "web", "x", "", "unknown key"},
		{"no number", "mtu = 0\n", "mtu", "big", "", "must be a number"},
		{"invalid value", "mtu = 0\n", "web.listen", "0.0.0.0:80", "", "web.listen"},
		{"inline table", "web = { listen = \"\" }\n", "web.listen", "127.0.0.1:1", "", "the changed file"},
	} {
		got, err := Set(tt.in, tt.key, tt.value)
		got = strings.ReplaceAll(got, "\r", "")
		if tt.err == "" && (err != nil || got != tt.want) {
			t.Errorf("%s: %q, %v; want %q", tt.name, got, err, tt.want)
		}
		if tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
		}
	}
}

// TestSetWithoutFile: an empty file would ignore Docker, which a machine without a file does not.
func TestSetWithoutFile(t *testing.T) {
	t.Parallel()
	got, err := Set("", "mtu", "1400")
	if want := strings.Replace(DefaultFile(), "\nmtu = 0\n", "\nmtu = 1400\n", 1); err != nil || got != want {
		t.Errorf("%v\n%s", err, got)
	}
}
