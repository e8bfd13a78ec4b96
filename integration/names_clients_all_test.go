//go:build release

package integration

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

func TestNamesOfAllClients(t *testing.T) {
	t.Parallel()
	namesOfClients(t, func(int, int) bool { return true })
}

// TestNamesOfCompose: an app reaches its own project's db at its first instruction, after that
// was recreated, and never the other project's.
func TestNamesOfCompose(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, upstreamPlugins)
	b.stellar("cni", "install")
	const common = "image: " + testx.BusyboxName + ", pull_policy: never, networks: [stellar], stop_signal: SIGKILL"
	file := filepath.Join(b.folders, "compose.yaml")
	if err := os.WriteFile(file, []byte(`services:
  db: {`+common+`, command: [/bin/sleep, infinity], container_name: "${COMPOSE_PROJECT_NAME}-database"}
  app: {`+common+`, command: [/bin/sleep, infinity], depends_on: [db]}
networks:
  stellar: {external: true}
`), 0o600); err != nil {
		t.Fatal(err)
	}
	compose := func(project string, args ...string) string {
		return b.must(append([]string{"compose", "-p", project, "-f", file}, args...)...)
	}
	compose("shop", "up", "-d")
	compose("blog", "up", "-d")
	shopDB := b.awaitNamed("shop-database")
	b.asker("shop-app-1").becomes("db", shopDB)
	b.asker("blog-app-1").becomes("shop-database", shopDB)

	compose("blog", "up", "-d", "--force-recreate", "db")
	blogDB := b.awaitNamed("blog-database")
	b.asker("blog-app-1").becomes("db", blogDB)
	const ping = "PATH=/bin; ping -c 1 -W 1 db"
	if out := b.must("exec", "blog-app-1", "/bin/sh", "-c", ping); !strings.Contains(out, "("+blogDB+")") {
		t.Errorf("after the update, db is not %s: %s", blogDB, out)
	}
	for range 4 {
		if out := b.must("run", "--rm", "--pull=never", "--net", "stellar", "-l", "com.docker.compose.project=blog", testx.BusyboxName, "/bin/sh", "-c", ping); !strings.Contains(out, "("+blogDB+")") {
			t.Errorf("at the first instruction, db is not %s: %s", blogDB, out)
		}
	}

	compose("blog", "stop")
	b.asker("shop-app-1").becomes("blog-app-1.default.stellar.internal")
	b.must("start", "blog-app-1")
	app := b.asker("blog-app-1")
	app.becomes("blog-app-1", b.awaitNamed("blog-app-1"))
	if got, _ := app.ask("db"); len(got) > 0 {
		t.Errorf("while its own db is stopped, db is %v", got)
	}
}

// TestCheckNamesMissingResolvConf: check names the container, and a repair gives it the file.
func TestCheckNamesMissingResolvConf(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	folder := rootFolder(t, nil)
	if err := os.RemoveAll(filepath.Join(folder, "etc", "resolv.conf")); err != nil {
		t.Fatal(err)
	}
	n.runContainer(testx.Run{ID: "bare", RootFS: folder, Labels: networked(), Args: []string{"/bin/sleep", "infinity"}})
	n.start("declined", "dns", "false")
	n.await("bare", "attached")
	const code = "container-resolv-conf"
	if out, _ := n.run("check", "-o", "json"); strings.Count(out, code) != 1 || !strings.Contains(out, "default/bare lacks") {
		t.Errorf("check: %s", out)
	}
	if err := os.MkdirAll(filepath.Join(folder, "etc"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"resolv.conf", "hosts"} {
		if err := os.WriteFile(filepath.Join(folder, "etc", name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	n.cli("endpoint", "repair", "bare")
	if out, _ := n.run("check", "-o", "json"); strings.Contains(out, code) {
		t.Errorf("check after the repair: %s", out)
	}
}

// TestComposeWithGlobalDNS: with the setting dns in nerdctl.toml, a project's services resolve each other and the names
// of that server. A service's own dns takes precedence.
func TestComposeWithGlobalDNS(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	b.outside.Run(t, "ip", "address", "add", "192.0.2.253/32", "dev", "lo")
	officeResolver(t, b.outside, "192.0.2.254:53", net.IPv4(192, 0, 2, 77))
	officeResolver(t, b.outside, "192.0.2.253:53", net.IPv4(192, 0, 2, 78))
	config := fmt.Sprintf("address = %q\ncgroup_manager = \"cgroupfs\"\ndns = [\"192.0.2.254\"]", b.containerd.Address)
	b.env = append(b.env, "NERDCTL_TOML="+writeConfig(t, config))
	b.project("shop", composeServer+"services: {app: {<<: *server}, db: {<<: *server, dns: [192.0.2.253]}}").compose("up", "-d")
	b.gets("shop-app-1", map[string]string{"db": "db"})
	b.gets("shop-db-1", map[string]string{"app": "app"})
	b.asker("shop-app-1").becomes("nas.office.test", "192.0.2.77")
	b.asker("shop-db-1").becomes("nas.office.test", "192.0.2.78")
}
