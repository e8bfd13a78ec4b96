//go:build release

package integration

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

const serviceStatesFile = composeServer + `name: shop
volumes: {data: {}}
services:
  proxy: {<<: *server}
  app: {<<: *server, ports: ["8080:80"], command: [sh, -c, 'echo app >/tmp/index.html; httpd -h /tmp; until rm /tmp/crash; do sleep 0.3; done 2>/dev/null; echo last words; exit 3']}
  db: {<<: *server, container_name: database, environment: {WHO: "${DATA:-real}"}, volumes: ["data:/data"]}
  job: {<<: *server, command: ["true"]}
  loop: {<<: *server, command: ["false"], restart: always}
  sick: {<<: *server, healthcheck: {test: [CMD, "false"], interval: 1s, retries: 1}}
`

// TestServiceStates checks that a server reports the states of another machine's compose services. The server uses
// nerdctl. The other machine uses Docker and is behind a NAT.
func TestServiceStates(t *testing.T) {
	t.Parallel()
	cloud, home := startMixedPair(t)
	cloud.write("compose.yaml", serviceStatesFile)
	home.write("compose.yaml", serviceStatesFile)
	home.compose("up", "-d", "app", "job")
	cloud.compose("up", "-d", "--join", "proxy", "db")
	cloud.gets("shop-proxy-1", map[string]string{"app": "app"})
	cloud.cli("port", "add", "8000", "app:80")
	cloud.seesServices("shop", home.node, "app running", "job completed")
	home.seesServices("shop", cloud.node, "db running", "proxy running")
	app := cloud.listedServices("shop")[0]
	isPublished := slices.ContainsFunc(app.PublishedPorts, func(p api.PublishedPort) bool { return p.HostPort == 8080 })
	if !isPublished || len(app.ForwardedPorts) != 1 || app.ForwardedPorts[0].HostPort != 8000 {
		t.Errorf("the ports of the app: %+v", app)
	}
	cloud.findsExactly("--all-nodes")

	before := home.servedReports() + cloud.servedReports()
	time.Sleep(6 * time.Second) // Wait for a full cycle of the agents' background work, which takes up to 5 seconds.
	if sent := home.servedReports() + cloud.servedReports() - before; sent != 0 {
		t.Errorf("the idle cluster has sent %d reports", sent)
	}

	failServices(cloud, home)
	acceptStrayAfterLoss(cloud, home)
}

// failServices makes services on the home machine crash, restart in a loop and become unhealthy. `stellar check` must
// report one finding per service, and no additional finding for the crashed app's forwarded port.
func failServices(cloud, home *composeDir) {
	t := cloud.t
	home.compose("up", "-d", "loop", "sick")
	_, _ = home.shell("shop-app-1", "echo >/tmp/crash") // The shell command may fail, because the crash can kill it.
	cloud.seesServices("shop", home.node, "app crashed", "job completed", "loop restarting", "sick running unhealthy")
	t.Log("\n" + cloud.cli("service", "ls"))
	want := []string{"service-crashed shop/app", "service-restarting shop/loop", "service-unhealthy shop/sick"}
	home.findsExactly("--all-nodes", want...)
	crash := cloud.findsExactly("", want...).Items[0]
	command, namesHome := strings.CutPrefix(crash.Mend, "on node "+home.name+": ")
	logs := home.output(home.command("/", "sh", "-c", command))
	if !namesHome || !strings.Contains(crash.Message, "exit code 3") || !strings.Contains(logs.stdout, "last words") {
		t.Errorf("the finding %+v leads to the logs %v", crash, logs)
	}

	home.compose("stop", "sick")
	home.compose("down", "loop")
	home.compose("start", "app")
	cloud.seesServices("shop", home.node, "app running", "job completed", "sick stopped")
	cloud.findsExactly("")
}

// acceptStrayAfterLoss checks that a user can switch to a copy of a database after losing the server:
//  1. The copy starts on the home machine, with separate data. Clients must not reach it yet.
//  2. The server's agent stops, which leaves the cluster without a Raft leader.
//  3. The user accepts the copy with `stellar compose up`. Clients must now reach it.
func acceptStrayAfterLoss(cloud, home *composeDir) {
	t := cloud.t
	cloud.cli("port", "add", "8001", "database:80")
	home.write(".env", "DATA=empty\n")
	home.plain("up", "-d", "db")
	cloud.findsExactly("", "service-stray shop/db")
	home.gets("shop-app-1", map[string]string{"db": "real", "database": "real"})
	cloud.compose("stop", "db")
	cloud.eventually("the forwarded port has no target", func() error {
		if out := cloud.cli("port", "ls"); !strings.Contains(out, "the port is closed") {
			return errors.New(out)
		}
		return nil
	})
	const askAllNames = "for name in db database db.shop_default database.shop-default.stellar.internal; do timeout 2 wget -qO- http://$name/ 2>/dev/null & done; wait"
	for client, m := range map[string]*composeDir{"shop-app-1": home, "shop-proxy-1": cloud} {
		if out, err := m.shell(client, askAllNames); err != nil || out != "" {
			t.Errorf("%s reaches the stray copy: %q, %v", client, out, err)
		}
	}

	if err := cloud.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	home.seesServices("shop", cloud.node, "db unknown", "proxy unknown")
	home.compose("up", "-d", "db")
	home.gets("shop-app-1", map[string]string{"db": "empty", "database": "empty"})
}

// servedReports returns how many Services.List requests from peers this node has answered. The metric exists only after
// the first such request.
func (n *node) servedReports() int {
	return n.metric(n.t, `stellar_peer_served_total{procedure="stellar.v1.Services/List",result="ok"}`)
}
