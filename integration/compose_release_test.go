//go:build release

package integration

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/testx/need"
)

// TestComposeTwentyProjects: each project's app finds its own db, and reaches no other.
func TestComposeTwentyProjects(t *testing.T) {
	b := startNode(t, nodeOptions{nerdctl: true})
	const file = composeServer + "services: {app: {<<: *server}, db: {<<: *server, environment: {WHO: $COMPOSE_PROJECT_NAME}}}\n"
	// The first ones differ only in what a network's name cannot have.
	names := []string{"a-b", "a_b", "1", "n1", strings.Repeat("x", 40) + "1", strings.Repeat("x", 40) + "2"}
	for len(names) < 20 {
		names = append(names, fmt.Sprint("project", len(names)))
	}
	var databases []string
	for _, name := range names {
		b.project(name, file).compose("up", "-d")
		databases = append(databases, name+"-db-1")
	}
	for i, name := range names {
		b.gets(name+"-app-1", map[string]string{"db": name})
		if out, err := b.shell(name+"-app-1", "nslookup -type=a db.$(awk '/^search/{print $2}' /etc/resolv.conf) | grep -c '^Name'"); strings.TrimSpace(out) != "1" {
			t.Errorf("%s: db has %s addresses: %v", name, out, err)
		}
		b.isolated(name+"-app-1", databases, databases[2+(i+1)%18])
	}
}

// TestComposeNewServices: services that are created together get their own settings, wait for their dependencies, and
// leave an existing service the time to release a port.
func TestComposeNewServices(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("new", composeServer+`services: {old: {<<: *server, ports: ["8080:80"]}}`)
	d.compose("up", "-d")
	d.write("compose.yaml", composeServer+`
services:
  app: {<<: *server, deploy: {replicas: 2}}
  early: {<<: *server, volumes: ["data:/data"], command: [sh, -c, "cp /data/index.html /tmp && exec httpd -f -h /tmp"],
    depends_on: {job: {condition: service_completed_successfully}}}
  job: {<<: *server, volumes: ["data:/data"], command: [sh, -c, "sleep 2; echo migrated >/data/index.html"]}
  old: {<<: *server}
  successor: {<<: *server, ports: ["8080:80"]}
volumes: {data: {}}
`)
	d.compose("up", "-d")
	b.gets("new-app-2", map[string]string{"early": "migrated", "old": "old"})
	b.serves(b.outside, "192.0.2.1:8080", "successor")
	if r := d.compose("up", "-d", "app", "old", "successor"); strings.Count(r.stderr, "is up to date") != 3 {
		t.Errorf("a second up changes a service: %v", r)
	}
}

// TestComposePorts: every form of `ports` is published, and `compose port` tells where.
func TestComposePorts(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("ports", composeServer+`
services:
  fixed: {<<: *server, ports: ["8080:80", "127.0.0.1:8081:80", "9000-9001:80-81", "8080:80/udp", {target: 80, published: 8082, mode: host}, "[::1]:8081:80"]}
  any: {<<: *server, ports: [80, "81-83/udp"], deploy: {replicas: 2}}
  local: {<<: *server, ports: ["127.0.0.1::80"]}
  pool: {<<: *server, ports: ["8090-8095:80"]}
  dns: {<<: *server, ports: ["53:80", "53:53/udp"]}
`)
	if r := d.compose("up", "-d"); !strings.Contains(r.stderr, "port [::1]:8081:80/tcp is not published") {
		t.Errorf("no warning: %v", r)
	}
	port := func(args ...string) string {
		_, number, _ := strings.Cut(strings.TrimSpace(d.compose(append([]string{"port"}, args...)...).stdout), ":")
		return number
	}
	first, second, pool := port("any", "80"), port("--index", "2", "any", "80"), port("pool", "80")
	if first == second || pool < "8090" || pool > "8095" || port("--protocol", "udp", "any", "83") == "" {
		t.Errorf("the replicas have the ports %s and %s, the pool %s", first, second, pool)
	}
	check := func() {
		t.Helper()
		for number, want := range map[string]string{"8080": "fixed", "8082": "fixed", "9000": "fixed", first: "any", second: "any", pool: "pool", "53": "dns"} {
			b.serves(b.outside, "192.0.2.1:"+number, want)
		}
		b.serves(b.host, "127.0.0.1:8081", "fixed")
		b.serves(b.host, "127.0.0.1:"+port("local", "80"), "local")
	}
	check()
	if r := d.compose("ps", "any"); !strings.Contains(r.stdout, ":"+first+"->80/tcp") {
		t.Errorf("ps does not show the picked port: %v", r)
	}
	d.compose("restart", "-t", "0")
	d.compose("up", "-d")
	check()
	d.compose("up", "-d", "--force-recreate", "fixed")
	check()
}

// TestComposeFiles: all ways to name a project's files give the override the same project.
func TestComposeFiles(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	main := composeServer + `
include: [parts/cache.yaml]
services:
  web:
    extends: {file: parts/base.yaml, service: base}
    environment: {WHO: "$WHO"}
    labels: ["note=$$NOT_A_VARIABLE"]
    volumes: ["./parts:/parts"]
  tool: {<<: *server, profiles: [tools]}
  broken: {<<: *server, profiles: [never], env_file: missing.env}
`
	b.env = append(b.env, "CNI_PATH="+t.TempDir()) // no plugins, so nerdctl must create no network
	d := b.project("files", main)
	d.write("parts/base.yaml", composeServer+"services: {base: {<<: *server, networks: {default: {aliases: [extended]}}}}\n")
	d.write("parts/cache.yaml", composeServer+"services: {cache: {<<: *server}}\n")
	d.write("compose.override.yaml", "services: {web: {networks: {default: {aliases: [overridden, '$$(x)']}}}}\n")
	d.write(".env", "WHO=from-env\n")
	d.compose("up", "-d")
	b.gets("files-cache-1", map[string]string{"web": "from-env", "extended": "from-env", "overridden": "from-env"})
	b.isolated("files-cache-1", nil, "tool")
	if got := b.nerd("inspect", "-f", `{{index .Config.Labels "note"}}`, "files-web-1"); got != "$NOT_A_VARIABLE\n" {
		t.Errorf("the label is %s", got)
	}
	ids := func() []string { return slices.Sorted(slices.Values(strings.Fields(b.nerd("ps", "-q")))) }
	before := ids()
	for _, script := range []string{
		`"$0" compose -f compose.yaml -f compose.override.yaml up -d`,
		`cd parts && "$0" compose up -d`,
		`cd / && "$0" compose --project-directory "$OLDPWD" up -d`,
		`COMPOSE_FILE=compose.yaml:compose.override.yaml "$0" compose up -d`,
		`cat compose.yaml | "$0" compose -f - -f compose.override.yaml up -d`,
		`(cat compose.yaml; echo ---; cat compose.override.yaml) | "$0" compose -f - up -d`,
		`mv .env other.env && "$0" compose --env-file other.env up -d && mv other.env .env`,
	} {
		if r := b.output(b.command(d.path, "sh", "-c", script, binary)); r.code != 0 || !slices.Equal(ids(), before) {
			t.Fatalf("%s: containers %v became %v: %v", script, before, ids(), r)
		}
	}
	hash := b.nerd("inspect", "-f", `{{index .Config.Labels "com.docker.compose.config-hash"}}`, "files-cache-1")
	if got := d.compose("config", "--hash", "cache").stdout; got != "cache "+hash {
		t.Errorf("config --hash prints %s, the container has %s", got, hash)
	}
	d.compose("--profile", "tools", "up", "-d", "--no-deps", "tool")
	b.gets("files-tool-1", map[string]string{"web": "from-env"})

	img, err := image()
	if err == nil {
		err = b.containerd.Import("team", img)
	}
	if err != nil {
		t.Fatal(err)
	}
	d.compose("--namespace", "team", "-p", "second", "up", "-d")
	b.gets("second-web-1", map[string]string{"cache": "cache"})
	d.compose("-n", "team", "-p", "second", "rm", "-fs")
	d.compose("-p", "second", "down")
	if err := sameNames(b.projectNetworks("second"), "second-default"); err != nil {
		t.Errorf("after down in another namespace: %v", err)
	}
	d.compose("-n", "team", "-p", "second", "down")
	if err := sameNames(b.projectNetworks("second")); err != nil {
		t.Error(err)
	}
}

// TestComposeVerbs: run, create, scale, shared namespaces, orphans, the foreground, and what
// works without an agent.
func TestComposeVerbs(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	file := func(who string) string {
		return composeServer + `
services:
  db: {<<: *server, environment: {WHO: ` + who + `}, networks: {default: {ipv4_address: 10.5.0.100}}}
  web: {<<: *server, depends_on: [db], ports: [80], dns: [192.0.2.254]}
  sidecar: {<<: *server, network_mode: "service:db", command: [sleep, infinity], restart: always, deploy: {restart_policy: {condition: any}}}
networks: {default: {ipam: {config: [{subnet: 10.5.0.0/24}]}}}
`
	}
	d := b.project("verbs", file("first"))
	d.compose("create", "web")
	d.compose("start")
	b.gets("verbs-web-1", map[string]string{"db": "first"})
	d.compose("up", "-d", "--scale", "web=2")
	b.gets("verbs-db-1", map[string]string{"verbs-web-2": "web"})
	if labels := b.nerd("inspect", "-f", "{{.Config.Labels}}", "verbs-sidecar-1"); strings.Contains(labels, "restart.policy") {
		t.Errorf("containerd would restart the sidecar in the namespace of an old PID: %s", labels)
	}
	d.write("compose.yaml", strings.Replace(file("second"), "db: {<<: *server,", "db: {<<: *server, image: missing,", 1))
	d.refuses(1, "missing", "up", "-d")
	d.compose("exec", "-T", "sidecar", "wget", "-qO-", "http://web/") // it runs again
	d.write("compose.yaml", file("second"))
	d.compose("up", "-d", "db")
	if r := d.compose("exec", "-T", "sidecar", "wget", "-qO-", "http://web/"); r.stdout != "web\n" {
		t.Errorf("the sidecar did not follow its recreated service: %v", r)
	}
	if r := d.try("exec", "-T", "web", "sh", "-c", "exit 3"); r.code == 0 {
		t.Errorf("exec hides a failure: %v", r)
	}

	d.compose("run", "-d", "-i=false", "--name", "job", "web")
	b.gets("job", map[string]string{"db": "second"})
	if e := b.endpointsOf("job"); len(e[0].Ports) > 0 || strings.Contains(b.nerd("ps", "-a"), "verbs-db-run-") {
		t.Errorf("run publishes ports, or starts a second db: %+v\n%s", e, b.nerd("ps", "-a"))
	}
	if out := b.cli("dns", "query", "--container", "verbs-db-1", "web"); strings.Contains(out, b.endpointsOf("job")[0].Address.String()) {
		t.Errorf("the one-off container gets the service's clients: %s", out)
	}

	b.start("other") // the agent does not trust a list without any container
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"config", "logs", "ps", "images", "top", "stop"} {
		d.compose(verb)
	}
	d.refuses(3, "agent", "up", "-d")
	if r := d.compose("down"); !strings.Contains(r.stderr, "networks remain") || b.nerd("ps", "-aq") != "other\n" {
		t.Errorf("down without an agent: %v", r)
	}
	b.startAgent()
	b.awaitReady()
	b.eventually("down removes the network", func() error {
		d.compose("down")
		return sameNames(b.projectNetworks("verbs"))
	})
}

// TestComposeForeground: Ctrl-C stops a project that runs, and removes nothing.
func TestComposeForeground(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("front", composeServer+"services: {web: {<<: *server, command: [sh, -c, 'while sleep 0.2; do echo hello; done']}}\n")
	cmd := d.composeCommand("up")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for seen := 0; seen < 3 && lines.Scan(); {
		seen += strings.Count(lines.Text(), "hello")
	}
	// A rejection after the start is not this command's: up must neither end nor remove anything.
	other := b.project("front", composeServer+"services: {extra: {<<: *server, labels: {stellar.io/ip: 10.9.9.9}, container_name: front-web-2}}\n")
	other.refuses(5, "10.9.9.9", "up", "-d")
	if err := errors.Join(syscall.Kill(-cmd.Process.Pid, syscall.SIGINT), cmd.Wait()); err != nil {
		t.Errorf("up in the foreground: %v", err)
	}
	if got := b.nerd("ps", "-a", "--format", "{{.Names}} {{.Status}}"); !strings.HasPrefix(got, "front-web-1 Exited") {
		t.Errorf("after Ctrl-C: %s", got)
	}

	bad := b.project("bad", composeServer+"services: {web: {<<: *server, restart: always, depends_on: [db], labels: {stellar.io/ip: 10.9.9.9}}, db: {<<: *server}}\n")
	bad.refuses(5, "10.9.9.9", "up")
	if ids, networks := bad.compose("ps", "-aq").stdout, b.projectNetworks("bad"); ids != "" || len(networks) > 0 {
		t.Errorf("a rejected up leaves %s %v", ids, networks)
	}
}

// TestComposeSharedNetwork: projects share a network by `name`, or as an external one, also from
// another machine. It goes with its last container.
func TestComposeSharedNetwork(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{nerdctl: true}).atPublic(1)
	home := in.newNode(nodeOptions{nerdctl: true}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	a, b := server, home
	file := func(options string) string {
		return composeServer + "services: {web: {<<: *server, environment: {WHO: $COMPOSE_PROJECT_NAME}}}\nnetworks: {default: {name: Shared_Net, " + options + "}}\n"
	}
	owner, named, external := a.project("owner", file("")), a.project("named", file("")), b.project("external", file("external: true"))
	owner.compose("up", "-d")
	named.compose("up", "-d")
	b.eventually("the network is replicated", func() error { return sameNames(b.projectNetworks("owner"), compose.NetworkName("Shared_Net")) })
	b.project("unrelated", file("")).refuses(7, "--join", "up", "-d")
	a.project("closed", file("internal: true")).refuses(7, "is not internal", "up", "-d")
	external.compose("up", "-d")
	a.gets("named-web-1", map[string]string{"web": "named", "owner-web-1": "owner", "external-web-1": "external"})
	if r := owner.compose("down"); !strings.Contains(r.stderr, "still have addresses there") {
		t.Errorf("down does not say that the network stays: %v", r)
	}
	b.gets("external-web-1", map[string]string{"named-web-1": "named"})
	named.compose("down")
	external.compose("down")
	a.eventually("the network is gone", func() error { return sameNames(a.projectNetworks("owner")) })
}

// TestComposeTakesOver: a project that runs on nerdctl's bridge moves over with its ports.
func TestComposeTakesOver(t *testing.T) {
	t.Parallel()
	need.Programs(t, debianPlugins+"/bridge")
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("old", composeServer+`services: {web: {<<: *server, ports: ["8080:80"]}}`)
	b.nerd("compose", "--project-directory", d.path, "up", "-d")
	b.serves(b.outside, "192.0.2.1:8080", "web")
	d.compose("up", "-d")
	b.gets("old-web-1", map[string]string{"web": "web"})
	b.serves(b.outside, "192.0.2.1:8080", "web")
}
