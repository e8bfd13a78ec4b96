package integration

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/engine/nerdctl"
	"stellar.io/stellar/internal/testx"
)

// TestComposeKnowsNerdctl: `stellar compose` knows each verb, and of each flag whether a value follows.
func TestComposeKnowsNerdctl(t *testing.T) {
	t.Parallel()
	help := func(args ...string) string {
		out, err := exec.Command(testx.Nerdctl(t), append(args, "--help")...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	count := 0
	check := func(help string, line func(flag string) []string, takesValue func(*nerdctl.Command) bool) {
		for _, f := range regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)( \w+)?  `).FindAllStringSubmatch(help, -1) {
			want := f[3] != "" && f[2] != "--volumes" // whose help quotes a word
			for _, name := range slices.DeleteFunc(f[1:3], func(s string) bool { return s == "" }) {
				count++
				if c, err := nerdctl.ParseCommand(line(name)); err != nil || takesValue(c) != want {
					t.Errorf("%v: takes a value: want %t, error %v", line(name), want, err)
				}
			}
		}
	}
	check(help()+help("compose"), func(flag string) []string { return []string{flag, "first", "second"} },
		func(c *nerdctl.Command) bool { return c.Verb == "second" })
	verbs := regexp.MustCompile(`(?m)^  ([a-z]+)  `).FindAllStringSubmatch(help("compose"), -1)
	for _, verb := range verbs {
		if c, err := nerdctl.ParseCommand(verb[1:]); err != nil || !c.Known() {
			t.Errorf("the verb %s is unknown: %v", verb[1], err)
		}
		check(help("compose", verb[1]), func(flag string) []string { return []string{verb[1], flag, "first", "second"} },
			func(c *nerdctl.Command) bool { return len(c.Args) == 1 })
	}
	if len(verbs) < 20 || count < 150 {
		t.Errorf("only %d verbs and %d flags were found", len(verbs), count)
	}
}

const shopFile = composeServer + `
services:
  proxy:
    <<: *server
    ports: ["8080:80", "80"]
    extra_hosts: ["printer:192.0.2.77"]
    networks: {front: {aliases: [www]}, edge: {priority: 10}}
    depends_on: [app]
  app:
    <<: *server
    hostname: application
    tty: true
    links: ["db:database"]
    networks: {front: {aliases: [api]}, back: {aliases: [client]}}
  db:
    <<: *server
    container_name: the_db
    mac_address: 02:00:00:00:00:42
    networks: {back: {ipv4_address: 10.5.0.10}}
  worker:
    <<: *server
    tty: true
    stdin_open: true
networks:
  front: {name: storefront, enable_ipv6: true, driver_opts: {com.docker.network.bridge.name: br0}}
  back: {internal: true, ipam: {config: [{subnet: 10.5.0.0/24}]}}
  edge: {external: true}
`

// TestCompose: each service resolves and reaches exactly those that share a network with it, a
// second `up` recreates nothing, and `down` leaves only the external network.
func TestCompose(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	shop := b.project("shop", shopFile)
	shop.refuses(4, "`stellar network create edge`", "up", "-d")
	b.cli("network", "create", "edge")
	r := shop.compose("up", "-d")
	if !strings.Contains(r.stderr, "warning: network front: ignoring driver_opts") || strings.Contains(r.stderr, "Ignoring: service") {
		t.Errorf("want our warning and none of nerdctl: %v", r)
	}
	const ipv6Off = "warning: network front: enable_ipv6 has no effect while IPv6 is off; turn it on with `stellar cluster set ipv6=on`"
	if !strings.Contains(r.stderr, ipv6Off) || strings.Count(r.stderr, "enable_ipv6") != 1 {
		t.Errorf("want a warning about enable_ipv6 for front alone: %v", r)
	}
	if got := b.projectNetworks("shop"); !slices.Equal(got, []string{"shop-back", "shop-default", "storefront"}) {
		t.Errorf("the project's networks are %v", got)
	}
	const proxy, app, db, worker = "shop-proxy-1", "shop-app-1", "the_db", "shop-worker-1"
	b.gets(proxy, map[string]string{"app": "application", "api": "application", "application": "application", app: "application", "www": "proxy"})
	b.gets(app, map[string]string{"proxy": "proxy", "www": "proxy", "db": "db", db: "db", "database": "db", "10.5.0.10": "db"})
	b.gets(db, map[string]string{"app": "application", "client": "application"})
	b.gets(worker, map[string]string{"worker": "worker"})
	all := []string{proxy, app, db, worker}
	b.isolated(proxy, all, "db", db, "database", "client", "worker")
	b.isolated(app, all, "worker")
	b.isolated(db, all, "proxy", "www", "api", "database", "worker")
	b.isolated(worker, all, "proxy", "app", "db")
	if out, err := b.shell(app, "ping -c1 -W"+pingWait+" 192.0.2.254"); err != nil {
		t.Errorf("app, whose first network is internal, has no way out: %s%v", out, err)
	}
	if out, err := b.shell(db, "ping -c1 -W1 192.0.2.254"); err == nil {
		t.Errorf("db has a way out of its internal network: %s", out)
	}

	if e := b.endpointsOf(db); len(e) != 1 || e[0].MAC != "02:00:00:00:00:42" {
		t.Errorf("db has %+v", e)
	}
	if e := b.endpointsOf(proxy); len(e) != 2 || e[0].Network != "edge" {
		t.Errorf("the network with the higher priority is not the first: %+v", e)
	}
	if hosts, err := b.shell(proxy, "cat /etc/hosts"); !regexp.MustCompile(`192\.0\.2\.77\s+printer`).MatchString(hosts) {
		t.Errorf("no extra host: %s%v", hosts, err)
	}
	b.serves(b.outside, "192.0.2.1:8080", "proxy")

	ids := func() []string { return slices.Sorted(slices.Values(strings.Fields(shop.compose("ps", "-q").stdout))) }
	before := ids()
	shop.compose("up", "-d")
	b.cli("cluster", "set", "ipv6=on", "--yes")
	if r := shop.compose("up", "-d", "--no-deps", "proxy"); strings.Contains(r.stderr, "enable_ipv6") {
		t.Errorf("a warning with IPv6 on: %v", r)
	}
	if after := ids(); len(before) != 4 || !slices.Equal(before, after) {
		t.Errorf("containers %v became %v", before, after)
	}

	shop.compose("down", "worker")
	if got := b.projectNetworks("shop"); !slices.Equal(got, []string{"shop-back", "storefront"}) {
		t.Errorf("without the worker, the networks are %v", got)
	}
	shop.compose("down")
	if got := b.projectNetworks("shop"); len(got) > 0 {
		t.Errorf("after down, the networks are %v", got)
	}
	b.cli("network", "inspect", "edge")
}

// refuses runs `stellar compose`, which must fail with the exit code and the text.
func (d *composeDir) refuses(code int, want string, args ...string) composeResult {
	d.t.Helper()
	r := d.try(args...)
	if r.code != code || !strings.Contains(r.stderr, want) {
		d.t.Fatalf("stellar compose %s: want exit code %d and %q, got %v", strings.Join(args, " "), code, want, r)
	}
	return r
}

// isolated checks that the container resolves none of the names, and reaches no address that
// the others have in networks that it is not in.
func (b *node) isolated(container string, others []string, names ...string) {
	b.t.Helper()
	own := map[string]bool{}
	for _, e := range b.endpointsOf(container) {
		own[e.Network] = true
	}
	var script string
	for _, other := range others {
		for _, e := range b.endpointsOf(other) {
			if !own[e.Network] {
				script += fmt.Sprintf("timeout 1 wget -qO- http://%s/ 2>/dev/null & ", e.Address)
			}
		}
	}
	for _, name := range names { // with an address, ping prints it at once
		script += fmt.Sprintf("timeout 1 ping -c1 %s 2>/dev/null & ", name)
	}
	if out, err := b.shell(container, script+"wait; echo done"); err != nil || strings.TrimSpace(out) != "done" {
		b.t.Errorf("%s resolves or reaches too much: %s%v", container, out, err)
	}
}

// serves waits until a client in ns gets the answer from address.
func (b *node) serves(ns *testx.NetNS, address, want string) {
	b.t.Helper()
	b.eventually(address+" answers", func() error {
		if out, err := ns.Output("timeout", "5", "busybox", "wget", "-qO-", "http://"+address+"/"); err != nil || strings.TrimSpace(out) != want {
			return fmt.Errorf("got %q, want %q: %w", out, want, err)
		}
		return nil
	})
}
