package config

import (
	"encoding/binary"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/ipam"
)

var comparable = cmpopts.EquateComparable(hostport.Local{}, netip.Addr{}, netip.AddrPort{})

func TestDefaultFileIsTheDefaults(t *testing.T) {
	t.Parallel()
	var fromNothing Config // proves that the file has every key
	if err := Decode("default.toml", []byte(DefaultFile()), &fromNothing); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(DefaultConfig(), fromNothing, comparable); diff != "" {
		t.Errorf("the file is not the defaults (-defaults +file):\n%s", diff)
	}
	if err := fromNothing.Validate(); err != nil {
		t.Errorf("the defaults are not valid: %v", err)
	}
}

// A key whose default is the zero value would be missing unnoticed above.
func TestDefaultFileHasEveryKey(t *testing.T) {
	t.Parallel()
	var check func(reflect.Type)
	check = func(typ reflect.Type) {
		for f := range typ.Fields() {
			key := f.Tag.Get("toml")
			switch {
			case key == "-":
			case key == "":
				t.Errorf("%s.%s has no key", typ, f.Name)
			case f.Type.Kind() == reflect.Struct && f.Type.PkgPath() == reflect.TypeFor[Config]().PkgPath() && f.Type != reflect.TypeFor[Duration]():
				if !strings.Contains(DefaultFile(), "\n["+key+"]\n") {
					t.Errorf("no table [%s]", key)
				}
				check(f.Type)
			case !strings.Contains(DefaultFile(), "\n"+key+" = "):
				t.Errorf("no key %s", key)
			}
		}
	}
	check(reflect.TypeFor[Config]())
}

func TestDecodeNamesTheLine(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		in   string
		want string
	}{
		{"unknown key", "mtu = 1400\nmtv = 1\n", `f.toml:2: unknown key "mtv"`},
		{"unknown key in a table", "[containerd]\n\nadress = \"/x\"\n", `f.toml:3: unknown key "containerd.adress"`},
		{"unknown table", "[rules]\nx = 1\n", `f.toml:1: unknown key "rules"`},
		{"all unknown keys", "a = 1\nb = 2\n", "f.toml:1: unknown key \"a\"\nf.toml:2: unknown key \"b\""},
		{"wrong type", "\nmtu = \"big\"\n", "f.toml:2: "},
		{"bad duration", "commit-wait = \"soon\"\n", "f.toml:1: "},
		{"number as duration", "commit-wait = 5\n", `f.toml:1: commit-wait: 5 has no unit: write a quoted duration, like commit-wait = "5ms"`},
		{"number as text", "mtu = \"1400\"\n", `f.toml:1: mtu: "1400" is text, not a number: write it without quotes`},
		{"bool as text", "masquerade = 'yes'\n", `f.toml:1: masquerade: "yes" is text: write masquerade = true or masquerade = false`},
		{"text as list", "[containerd]\nignore-namespaces = \"moby\"\n", `f.toml:2: containerd.ignore-namespaces: "moby" is not a list`},
		{"number for text", "node-name = 5\n", `f.toml:1: node-name: 5 is not text: write it in quotes`},
		{"two at once", "mtu = \"1\"\ncool-down = 3\n", "f.toml:1: mtu: \"1\" is text, not a number: write it without quotes, like mtu = 1400\nf.toml:2: cool-down: 3"},
		{"one key in two cases", "mtu = 1400\nMTU = 1500\n", "f.toml:2: MTU duplicates mtu in line 1: remove one of them"},
		{"quotes of a word processor", "mtu = 0\nnode-name = “a”\n", `f.toml:2: '“' is a typographic character: write "`},
		{"a key nearly right", "[containerd]\nadress = 'x'\n", `f.toml:2: unknown key "containerd.adress": did you mean "containerd.address"?`},
		{"another encoding", "# caf\xe9\n", "f.toml: invalid content: line 1 is not UTF-8"},
		{"bad address", "\n\nlisten = \"192.0.2:9\"\n", "f.toml:3: "},
		{"not TOML", "x\n", "f.toml:1: "},
		{"key twice", "mtu = 1400\nmtu = 1500\n", "f.toml:2: "},
		{"init is a flag only", "init = true\n", `f.toml:1: unknown key "init"`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := DefaultConfig()
			err := Decode("f.toml", []byte(tt.in), &cfg)
			if err == nil || !strings.HasPrefix(err.Error(), tt.want) {
				t.Errorf("error = %v, want %s…", err, tt.want)
			}
		})
	}
}

// TestDecodeFilesOfWindows: as editors save a file, and people paste into it, it means
// the same.
func TestDecodeFilesOfWindows(t *testing.T) {
	t.Parallel()
	const text = "node-name = \"web-01\"\nlisten = \"192.0.2.1:9640\"\n[containerd]\naddress = '/x'\n"
	wide := func(order binary.AppendByteOrder, text string) string {
		var out []byte
		for _, r := range utf16.Encode([]rune(text)) {
			out = order.AppendUint16(out, r)
		}
		return string(out)
	}
	for name, in := range map[string]string{
		"mark": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"UTF-16LE": wide(binary.LittleEndian, "\ufeff"+text), "UTF-16BE": wide(binary.BigEndian, "\ufeff"+text),
		"blanks":       strings.NewReplacer("9640\"", "9640 \"", "\"web", "\" web", "/x'", "/x \t'").Replace(text),
		"inline table": "node-name = \"web-01\"\nlisten = \"192.0.2.1:9640\"\ncontainerd = {address = '/x '}\n",
		"another case": "Node-Name = \"web-01\"\nLISTEN = \"192.0.2.1:9640\"\n[Containerd]\nAddress = '/x'\n",
	} {
		var got Config
		if err := Decode("f.toml", []byte(in), &got); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got.NodeName != "web-01" || got.Listen != hostport.At(netip.MustParseAddrPort("192.0.2.1:9640")) || got.Containerd.Address != "/x" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// TestCheckNamesTheLine: also of a value that can be read and cannot be.
func TestCheckNamesTheLine(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.toml")
	write(t, file, "# x\nmtu = 12\n[containerd]\naddress = \"x\"\n")
	err := Check(file)
	want := file + ":2: mtu: 12 is out of range"
	if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file+":4: containerd.address: ") {
		t.Errorf("%v, want %s", err, want)
	}
	write(t, file, "mtu = 1400\n")
	if err := Check(file); err != nil {
		t.Error(err)
	}
}

func TestEmptyMeansNoneWhereItSaysSo(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	in := "metrics-listen = \"\"\ncool-down = \"0s\"\n[containerd]\nignore-namespaces = []\n"
	if err := Decode("f", []byte(in), &cfg); err != nil {
		t.Fatal(err)
	}
	if cfg.MetricsAddress().IsValid() {
		t.Errorf("metrics-listen = %s, want none", cfg.MetricsListen)
	}
	if ns := cfg.Containerd.IgnoreNamespaces; ns == nil || len(ns) != 0 {
		t.Errorf("ignore-namespaces = %#v, want an empty list that is not nil", ns)
	}
	if err := cfg.Validate(); err != nil {
		t.Error(err)
	}
}

func TestPrecedence(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.toml")
	write(t, file, "address = \"unix:///file.sock\"\n[containerd]\naddress = \"/file/containerd.sock\"\n")
	env := func(k string) string {
		return map[string]string{"STELLAR_ADDRESS": "unix:///env.sock", "CONTAINERD_ADDRESS": "unix:///env/containerd.sock"}[k]
	}
	flags := func(c *Config) { c.Address, c.Containerd.Address = "unix:///flag.sock", "/flag/containerd.sock" }
	tests := []struct {
		name                string
		src                 Source
		address, containerd string
	}{
		{"file before defaults", Source{File: file}, "unix:///file.sock", "/file/containerd.sock"},
		{"environment before file", Source{File: file, Getenv: env}, "unix:///env.sock", "/env/containerd.sock"},
		{"flags before environment", Source{File: file, Getenv: env, Flags: flags}, "unix:///flag.sock", "/flag/containerd.sock"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg, err := Load(tt.src)
			if err != nil {
				t.Fatal(err)
			}
			if cfg.SocketAddress() != tt.address || cfg.Containerd.Address != tt.containerd {
				t.Errorf("address %s, containerd %s; want %s, %s", cfg.SocketAddress(), cfg.Containerd.Address, tt.address, tt.containerd)
			}
			if got, err := LoadAddress(tt.src); err != nil || got != tt.address {
				t.Errorf("LoadAddress = %s, %v; want %s", got, err, tt.address)
			}
		})
	}
}

func TestSocketFollowsTheRunDirectory(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	if got := cfg.SocketAddress(); got != "unix:///run/stellar/stellar.sock" {
		t.Errorf("default address = %s", got)
	}
	cfg.RunDir = "/run/second"
	if got := cfg.SocketPath(); got != "/run/second/stellar.sock" {
		t.Errorf("path = %s", got)
	}
}

func TestNamedFileMustExist(t *testing.T) {
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "none.toml")
	if _, err := Load(Source{File: missing}); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("error = %v, want one that names the file", err)
	}
	if _, err := LoadAddress(Source{File: missing}); err == nil {
		t.Error("LoadAddress passed over a file that was named")
	}
}

// A client that was told where the agent is does not read the file at all.
func TestLoadAddressReadsNoFileItDoesNotNeed(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "config.toml")
	write(t, file, "broken")
	got, err := LoadAddress(Source{File: file, Flags: func(c *Config) { c.Address = "/x.sock" }})
	if err != nil || got != "/x.sock" {
		t.Errorf("LoadAddress = %q, %v", got, err)
	}
	if _, err := LoadAddress(Source{File: file, Flags: func(c *Config) { c.Address = "x.sock" }}); err == nil {
		t.Error("a relative address was taken")
	}
}

func TestValidateReportsEverything(t *testing.T) {
	t.Parallel()
	cfg := Config{
		Address: "tcp://1.2.3.4:5", DataDir: "data", RunDir: "/", NodeName: "-x",
		Listen: hostport.At(netip.MustParseAddrPort("10.0.0.1:0")), Advertise: "0.0.0.0:9640",
		Mode: "magic", Bridge: "a/b", MTU: 12, CommitWait: Duration{time.Hour}, CoolDown: Duration{-1},
		Containerd: Containerd{Address: "x", StateDir: "y", IgnoreNamespaces: []string{"a b"}},
		Cluster:    Cluster{ContactLimit: Duration{13 * time.Hour}},
		Log:        Log{Level: "loud", Format: "xml"},
	}
	err := cfg.Validate()
	if err == nil {
		t.Fatal("no error")
	}
	for _, key := range []string{
		"address:", "data-dir:", "run-dir:", "node-name:", "listen:", "advertise:", "mode:", "bridge:", "mtu:",
		"commit-wait:", "cool-down:", "containerd.address:", "containerd.state-dir:", "containerd.ignore-namespaces:", "cluster.contact-limit:",
		"log.level:", "log.format:",
	} {
		if !strings.Contains("\n"+err.Error(), "\n"+key) {
			t.Errorf("nothing about %s", key)
		}
	}
	for mode, want := range map[string]ipam.Mode{"": 0, ModeBridge: ipam.ModeBridge, ModeRouted: ipam.ModeRouted} {
		cfg = DefaultConfig()
		cfg.Mode = mode
		if err := cfg.Validate(); err != nil || cfg.AttachMode() != want {
			t.Errorf("mode %q: %s, %v", mode, cfg.AttachMode(), err)
		}
	}
	cfg = DefaultConfig()
	cfg.Listen = cfg.MetricsListen
	if cfg.Validate() == nil {
		t.Error("one port for two things was taken")
	}
}

// One file fits all machines if it names an interface or a range. It reads back as it was written.
func TestPatterns(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		listenPort, metricsPort uint16
		advertise, problem      string
	}{
		"listen = 'eth1'\nmetrics-listen = 'eth1'\nadvertise = 'eth0.7'":                    {9640, 9642, "eth0.7:9640", ""},
		"listen = '10.0.0.0/8:700'\nmetrics-listen = 'eth1:9100'\nadvertise = '10.0.0.0/8'": {700, 9100, "10.0.0.0/8:700", ""},
		"advertise = 'vps.example.com'":                                                     {9640, 9642, "", ""},
		"listen = 'eth1'\nmetrics-listen = 'eth1:9640'":                                     {9640, 9640, "", "already used"},
		"advertise = '10.0.0.0/33'":                                                         {9640, 9642, "", "advertise: "},
	} {
		cfg := DefaultConfig()
		if err := Decode("f.toml", []byte(text), &cfg); err != nil {
			t.Fatal(err)
		}
		if err := cfg.Validate(); (err == nil) != (want.problem == "") || err != nil && !strings.Contains(err.Error(), want.problem) {
			t.Errorf("%q: %v, want %q", text, err, want.problem)
		}
		if cfg.ListenPort() != want.listenPort || cfg.MetricsPort() != want.metricsPort || cfg.AdvertisePattern().String() != want.advertise {
			t.Errorf("%q: ports %d and %d, advertise %q", text, cfg.ListenPort(), cfg.MetricsPort(), cfg.AdvertisePattern())
		}
		written, err := cfg.Text()
		again := DefaultConfig()
		if err != nil || Decode("f.toml", written, &again) != nil || again.Listen != cfg.Listen || again.MetricsListen != cfg.MetricsListen {
			t.Errorf("%q is written as %s: %v", text, written, err)
		}
	}
}

// The web page is for the machine itself; IPv6 is closed to the agent by its unit.
func TestValidateWeb(t *testing.T) {
	t.Parallel()
	for address, ok := range map[string]bool{
		"127.0.0.1:9643": true, "127.9.9.9:80": true, "0.0.0.0:9643": false, "192.168.1.5:9643": false, "[::1]:9643": false, "[::]:9643": false,
		"[::ffff:127.0.0.1]:9643": false, "127.0.0.1:0": false, "127.0.0.1:9642": false,
	} {
		cfg := DefaultConfig()
		cfg.Web.Listen = netip.MustParseAddrPort(address)
		if err := cfg.Validate(); (err == nil) != ok {
			t.Errorf("%s: %v", address, err)
		} else if err != nil && !strings.HasPrefix(err.Error(), "web.listen: ") {
			t.Errorf("%s: %v does not name the key", address, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(DefaultFile())
	f.Add("listen = \"[::1]:9640\"\n[containerd]\nignore-namespaces = [1]\n")
	f.Fuzz(func(_ *testing.T, text string) {
		cfg := DefaultConfig()
		if Decode("f", []byte(text), &cfg) == nil {
			_ = cfg.Validate()
		}
	})
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), fs.FileMode(0o644)); err != nil {
		t.Fatal(err)
	}
}

func TestDockerIsWatchedUnlessTheFileIgnoresIt(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		DefaultFile(): false, `node-name = "web"`: false,
		"[containerd]\nignore-namespaces = []": false, "[containerd]\nignore-namespaces = ['moby']": true,
	} {
		path := filepath.Join(t.TempDir(), "config.toml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := Load(Source{File: path}); err != nil || slices.Contains(c.Containerd.IgnoreNamespaces, "moby") != want {
			t.Errorf("%.40q: ignores %v (%v)", text, c.Containerd.IgnoreNamespaces, err)
		}
	}
}
