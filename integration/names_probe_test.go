//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
)

// probedProject has two replicas of one compose service, and two services that share a name by label. A container is
// ready while it has the file /tmp/ready.
const probedProject = composeServer + `name: shop
services:
  client: {<<: *server}
  web:
    <<: *server
    scale: 2
    environment: {WHO: web}
    labels: {stellar.io/ready: "http:80/ready", stellar.io/ports: "site:80,stats:8125/udp"}
  pg1: &member
    <<: *server
    environment: {WHO: pg1}
    labels: {stellar.io/service: db, stellar.io/ready: "http:80/ready"}
  pg2: {<<: *member, environment: {WHO: pg2}}
`

// TestProbesAndPortsInCompose runs the project on one machine, where Docker's resolver knows all replicas too.
func TestProbesAndPortsInCompose(t *testing.T) {
	t.Parallel()
	for engine, start := range map[string]func(*testing.T) *node{
		"docker": func(t *testing.T) *node {
			return newLab(t).newNode(nodeOptions{docker: debianDocker}).atPublic(1)
		},
		"nerdctl": func(t *testing.T) *node {
			return newLab(t).newNode(nodeOptions{nerdctl: true}).atPublic(1)
		},
	} {
		t.Run(engine, func(t *testing.T) {
			b := start(t)
			b.startAgent("--init")
			b.awaitReady()
			shop := b.project("shop", probedProject)
			shop.compose("up", "-d")
			checkProbedProject(b)

			shop.write("compose.yaml", strings.Replace(probedProject, "site:80,", "8080:80,", 1))
			const reason = `stellar.io/ports: "8080:80" needs a name`
			if r := shop.try("up", "-d"); r.code == 0 || !strings.Contains(r.stderr, reason) {
				t.Errorf("up with a bad label does not fail with %s: %v", reason, r)
			}
		})
	}
}

func checkProbedProject(b *node) {
	const client = "shop-client-1"
	run := func(container, script string) {
		b.t.Helper()
		if out, err := b.shell(container, script); err != nil {
			b.t.Fatalf("%s in %s: %v\n%s", script, container, err, out)
		}
	}
	// hasRecords waits until the client gets n lines with the given text for a query.
	hasRecords := func(n int, query, text string) {
		b.t.Helper()
		b.eventually(fmt.Sprintf("%s has %d records", query, n), func() error {
			out, err := b.shell(client, "nslookup "+query+" || true")
			if err != nil || strings.Count(out, text) != n {
				return fmt.Errorf("got\n%s%w", out, err)
			}
			return nil
		})
	}
	const inShop = ".shop-default.stellar.internal"

	b.gets(client, map[string]string{"pg1": "pg1", "pg2": "pg2", "shop-web-1": "web"})
	hasRecords(0, "-type=a web.", "Name:")
	for _, command := range [][]string{{"ps", "-o", "wide"}, {"service", "ls", "-o", "wide"}} {
		b.eventually(command[0]+" shows the reasons", func() error {
			if out := b.cli(command...); strings.Count(out, "not ready: GET /ready at port 80 returns status 404") != 4 {
				return fmt.Errorf("got\n%s", out)
			}
			return nil
		})
	}

	run("shop-web-1", "touch /tmp/ready")
	hasRecords(1, "-type=a web.", "Name:")
	run("shop-web-2", "touch /tmp/ready")
	hasRecords(2, "-type=srv _site._tcp.web"+inShop, " 80 ")
	hasRecords(2, "-type=srv _stats._udp.web"+inShop, " 8125 ")
	hasRecords(0, "-type=srv _ldap._tcp.web"+inShop, "service =")
	hasRecords(2, "-type=a web.", "Name:")

	run("shop-pg1-1", "touch /tmp/ready")
	b.gets(client, map[string]string{"db": "pg1"})
	run("shop-pg1-1", "rm /tmp/ready")
	run("shop-pg2-1", "touch /tmp/ready")
	b.gets(client, map[string]string{"db": "pg2", "pg1": "pg1"})
}
