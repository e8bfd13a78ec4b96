package nerdctl

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// load plans testdata/NAME/in.yaml, which is the output of `nerdctl compose config`.
func load(t *testing.T, name string, run *oneOff) *plan {
	t.Helper()
	config, err := os.ReadFile(filepath.Join("testdata", name, "in.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	project, err := compose.Parse(config)
	if err != nil {
		t.Fatal(err)
	}
	return newPlan(project, run)
}

// describe is everything that a plan tells its caller.
func describe(p *plan) string {
	var b strings.Builder
	need, err := p.Select(p.Services(nil, true))
	for _, n := range need.Networks {
		fmt.Fprintf(&b, "# network %s: %+v external=%t named=%t\n", n.Key, n.ProjectNetwork, n.External, n.Named)
	}
	for _, port := range need.Ports {
		fmt.Fprintf(&b, "# port of %s: %s\n", port.Service, port.Port)
	}
	for _, warning := range need.Warnings {
		fmt.Fprintf(&b, "# warning: %s\n", warning)
	}
	if err != nil {
		fmt.Fprintf(&b, "# error: %s\n", strings.ReplaceAll(err.Error(), "\n", "\n# error: "))
	}
	return b.String() + string(p.Override(p.Services(nil, false)))
}

func TestGolden(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, golden string
		run          *oneOff
	}{
		{"networks", "want", nil}, {"ports", "want", nil}, {"modes", "want", nil}, {"ignored", "want", nil}, {"invalid", "want", nil},
		{"networks", "run", &oneOff{OneOff: compose.OneOff{Service: "app"}}},
		{"ports", "run", &oneOff{OneOff: compose.OneOff{Service: "picked"}, Publish: []string{"99"}}},
	} {
		got := describe(load(t, tt.name, tt.run))
		for range 5 { // maps have another order each time
			if diff := cmp.Diff(got, describe(load(t, tt.name, tt.run))); diff != "" {
				t.Fatalf("%s is not deterministic:\n%s", tt.name, diff)
			}
		}
		path := filepath.Join("testdata", tt.name, tt.golden+".golden")
		if *update {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", path, err, diff)
		}
	}
}

func TestSelection(t *testing.T) {
	t.Parallel()
	p := load(t, "networks", nil)
	if got := p.Services([]string{"proxy", "unknown"}, true); !slices.Equal(got, []string{"app", "db", "proxy"}) {
		t.Errorf("proxy with its dependencies = %v", got)
	}
	need, err := p.Select(p.Services([]string{"db"}, false))
	if err != nil || len(need.Networks) != 1 || need.Networks[0].Name != "shop-back" {
		t.Errorf("db needs %+v, %v", need.Networks, err)
	}
	if alone, ordered := string(p.Override(nil)), string(p.Override([]string{"db"})); strings.Contains(alone, compose.Started) || strings.Count(ordered, compose.Started) != 1 {
		t.Errorf("want no dependency, and then only that on db:\n%s\n%s", alone, ordered)
	}
	for container, want := range map[string]string{
		"shop-app-1": "app", "shop-app-12": "app", "shop-app-run-0123456789ab": "app", "the-db": "db",
		"shop-app": "", "shop-other-1": "", "blog-app-1": "", "app-1": "", "": "",
	} {
		if got := p.ServiceOf(container); got != want {
			t.Errorf("ServiceOf(%q) = %q, want %q", container, got, want)
		}
	}
}

// TestSidecarPolicy: the agent, and never containerd, restarts a container in another's network.
func TestSidecarPolicy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ options, mode, policy string }{
		{"network_mode: 'service:vpn', restart: unless-stopped", "container:p-vpn-1", "unless-stopped"},
		{"network_mode: 'service:vpn', deploy: {restart_policy: {}}", "container:p-vpn-1", "always"},
		{"network_mode: 'service:vpn', restart: 'no'", "container:p-vpn-1", ""},
		{"network_mode: 'container:other', restart: 'on-failure:3'", "", "on-failure:3"},
		{"network_mode: 'service:host', restart: always", "host", ""},
	} {
		project, err := compose.Parse([]byte("name: p\nnetworks: {default: {}}\n" +
			"services: {vpn: {networks: {default: null}}, host: {network_mode: host}, app: {" + tt.options + "}}"))
		if err != nil {
			t.Fatal(err)
		}
		p := newPlan(project, nil)
		if s := p.services["app"]; s.Mode != tt.mode || s.Labels[labels.SidecarRestart] != tt.policy || s.noRestart != (tt.policy != "") {
			t.Errorf("%s: %v", tt.options, s.override(nil))
		}
		if got := p.Services([]string{"app"}, false); slices.Contains(got, "vpn") != strings.Contains(tt.mode, "vpn") {
			t.Errorf("%s: --no-deps app starts %v", tt.options, got)
		}
	}
}

// TestLongPortRange: compose expands a range, and the label must still hold it.
func TestLongPortRange(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		host  string
		step  int
		label string
	}{{"0.0.0.0", 1, "0.0.0.0:40000-40399:50000-50399/udp"}, {"", 1, "40000-40399:50000-50399/udp"}, {"", 2, ""}} {
		config := compose.ServiceConfig{Networks: map[string]compose.ServiceNetwork{"default": {}}}
		for i := range 400 {
			config.Ports = append(config.Ports, compose.PortConfig{HostIP: tt.host, Published: fmt.Sprint(40000 + i*tt.step), Target: 50000 + i, Protocol: "udp"})
		}
		p := newPlan(&compose.Project{Name: "p", Networks: map[string]compose.NetworkConfig{"default": {}}, Services: map[string]compose.ServiceConfig{"turn": config}}, nil)
		need, err := p.Select([]string{"turn"})
		leftToNerdctl := strings.Contains(string(p.Override(nil)), "ports: !override")
		if got := p.services["turn"].Labels[labels.Publish]; err != nil || len(need.Ports) != 400 || got != tt.label || leftToNerdctl != (got == "") {
			t.Errorf("%+v: label %q, %d ports, %v", tt, got, len(need.Ports), err)
		}
	}
}

func TestMacvlanIsRefused(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"macvlan", "ipvlan"} {
		project, err := compose.Parse([]byte("name: p\nnetworks: {default: {}, lan: {driver: " + driver + "}}\nservices: {a: {networks: {lan: null}}, b: {networks: {default: null}}}"))
		if err != nil {
			t.Fatal(err)
		}
		_, inLAN := newPlan(project, nil).Select([]string{"a"})
		_, other := newPlan(project, nil).Select([]string{"b"})
		if inLAN == nil || other != nil {
			t.Errorf("%s: its service: %v; another: %v", driver, inLAN, other)
		}
	}
}

// TestStdinIsDropped: tty and stdin_open, with which nerdctl starts no service in the background,
// are turned off with a warning, in any network mode. `compose run` keeps its terminal.
func TestStdinIsDropped(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		options, warning string
		run              *oneOff
	}{
		{"tty: true, networks: {default: null}", "ignoring tty,", nil},
		{"stdin_open: true, network_mode: host", "ignoring stdin_open,", nil},
		{"tty: true, stdin_open: true", "ignoring tty and stdin_open,", nil},
		{"tty: true", "ignoring tty,", &oneOff{OneOff: compose.OneOff{Service: "other"}}},
		{"tty: true, stdin_open: true", "", &oneOff{OneOff: compose.OneOff{Service: "app"}}},
		{"tty: false", "", nil},
	} {
		project, err := compose.Parse([]byte("name: p\nnetworks: {default: {}}\nservices: {app: {" + tt.options + "}}"))
		if err != nil {
			t.Fatal(err)
		}
		got, want := describe(newPlan(project, tt.run)), tt.warning != ""
		if strings.Contains(got, "# warning: service app: "+tt.warning) != want || strings.Contains(got, "    tty: false\n    stdin_open: false\n") != want {
			t.Errorf("%s, run %v: want them dropped: %t, got\n%s", tt.options, tt.run, want, got)
		}
	}
}

// FuzzOverrideKeepsText: no name or value from the file becomes YAML or a variable.
func FuzzOverrideKeepsText(f *testing.F) {
	for _, seed := range []string{"${HOME}", "a\n    privileged: true", `"\`, "!reset", "*a", "null", "#", "{a: b}", "\u2028\x00\x7f😀", "$$"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "?")
		if text == "" || len(text) > 64 { // YAML limits the length of a key
			return
		}
		p := newPlan(&compose.Project{
			Name:     "p",
			Networks: map[string]compose.NetworkConfig{text: {Name: "net"}},
			Services: map[string]compose.ServiceConfig{text: {
				Networks:  map[string]compose.ServiceNetwork{text: {MACAddress: text}},
				DependsOn: map[string]compose.Dependency{text: {Condition: text}},
			}},
		}, nil)
		var got struct {
			Services map[string]map[string]yaml.Node
		}
		if err := yaml.Unmarshal(p.Override(nil), &got); err != nil {
			t.Fatalf("%v:\n%s", err, p.Override(nil))
		}
		node := got.Services[text]["labels"]
		var labels map[string]string
		err := node.Decode(&labels)
		if err != nil || len(got.Services) != 1 || len(got.Services[text]) != 4 || labels["stellar.io/mac.net"] != strings.ReplaceAll(text, "$", "$$") {
			t.Errorf("%q: %v:\n%s", text, err, p.Override(nil))
		}
	})
}

func TestEnableIPv6(t *testing.T) {
	t.Parallel()
	project, err := compose.Parse([]byte(`name: shop
networks: {dual: {enable_ipv6: true}, plain: {}}
services:
  both: {networks: {plain: null, dual: null}}
  declines: {networks: {dual: null}, labels: {stellar.io/aaaa: "false"}}
  other: {networks: {plain: null}}
`))
	if err != nil {
		t.Fatal(err)
	}
	plan := newPlan(project, nil)
	for name, want := range map[string]string{"both": "true", "declines": "", "other": ""} {
		if got := plan.services[name].Labels["stellar.io/aaaa"]; got != want {
			t.Errorf("the override gives %s the label %q, want %q", name, got, want)
		}
	}
	if need, err := plan.Select(plan.Services(nil, true)); err != nil || len(need.Warnings) > 0 || !need.Networks[0].IPv6 || need.Networks[1].IPv6 {
		t.Errorf("%+v, %v", need, err)
	}
}

// TestOwnerByContainerName: network_mode: container:NAME makes the service that has the container a dependency.
func TestOwnerByContainerName(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		vpn, target, owner string
		fails              bool
	}{
		{"container_name: gluetun", "gluetun", "vpn", false},
		{"scale: 2", "p-vpn-2", "vpn", false},
		{"", "outside", "", false},
		{"depends_on: {app: {}}", "p-vpn-1", "", true},
		{"", "p-app-1", "", true},
	} {
		project, err := compose.Parse([]byte("{name: p, services: {vpn: {" + tt.vpn + "}, app: {network_mode: 'container:" + tt.target + "'}}}"))
		if err != nil {
			t.Fatal(err)
		}
		p := newPlan(project, nil)
		_, err = p.Select([]string{"app"})
		if ordered := len(p.Dependencies("app", []string{"app", "vpn"})) > 0; p.Owner("app") != tt.owner || ordered != (tt.owner != "") || (err != nil) != tt.fails {
			t.Errorf("%+v: owner %q, ordered %t, error %v", tt, p.Owner("app"), ordered, err)
		}
	}
}

func TestAvoidLabels(t *testing.T) {
	t.Parallel()
	project, err := compose.Parse([]byte(`name: p
networks: {default: {ipam: {config: [{subnet: 10.5.0.0/24}]}}, other: {}}
services:
  app: {networks: {default: null}, ports: [{target: 80, published: 8080-8090}]}
  web: {networks: {default: {ipv4_address: 10.5.0.2}}, ports: [{target: 80, published: "8081"}, {target: 81, published: "9000"}]}
  labelled: {networks: {default: null}, labels: {stellar.io/ip: 10.5.0.3}}
  apart: {networks: {other: null}}
`))
	if err != nil {
		t.Fatal(err)
	}
	const addresses = "10.5.0.3,10.5.0.2"
	for _, tt := range []struct {
		service string
		run     *oneOff
		want    map[string]string
	}{
		{"app", nil, map[string]string{nerdctlstate.AvoidAddresses: addresses, nerdctlstate.AvoidPorts: "8081:80/tcp"}},
		{"apart", nil, map[string]string{}},
		{"web", &oneOff{OneOff: compose.OneOff{Service: "web"}}, map[string]string{nerdctlstate.AvoidAddresses: addresses}},
	} {
		p := newPlan(project, tt.run)
		if diff := cmp.Diff(tt.want, p.avoidLabels(p.services[tt.service])); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.service, diff)
		}
	}
}
