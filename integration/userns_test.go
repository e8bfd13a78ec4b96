//go:build release

package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// usernsProject has a service in each network for each machine: proxy and cache for the server, app and db for home.
const usernsProject = composeServer + `name: shop
services:
  proxy: {<<: *server, environment: {WHO: proxy}, networks: [front]}
  cache: {<<: *server, environment: {WHO: cache}, networks: [back]}
  app: {<<: *server, environment: {WHO: app}, networks: [front], ports: ["8080:80"]}
  db: {<<: *server, environment: {WHO: db}, networks: [back]}
networks: {front: {}, back: {}}
`

// newUsernsPair starts a cluster whose home machine has containerd, dockerd and the agent in a user namespace, as in an
// unprivileged container of Proxmox or Incus. Newer kernels refuse nftables rules that rewrite a packet there.
func newUsernsPair(t *testing.T, docker string) *machinePair {
	b := &machinePair{t: t, in: newLab(t)}
	b.site = b.in.newSite(10)
	b.server = b.in.newNode(nodeOptions{docker: docker}).atPublic(1)
	b.home = b.in.newNode(nodeOptions{docker: docker, userns: true}).atSite(b.site, 12)
	b.server.initCluster()
	b.home.startAgent()
	for _, pid := range []int{b.home.containerd.PID(), b.home.daemon.cmd.Process.Pid, b.home.agent.Process.Pid} {
		wantOtherUserNamespace(t, pid)
	}
	b.home.joinAt(b.server, "192.0.2.1")
	return b
}

// wantOtherUserNamespace ends the test if the process is in the test's own user namespace.
func wantOtherUserNamespace(t *testing.T, pid int) {
	t.Helper()
	own, err := os.Readlink("/proc/self/ns/user")
	if err != nil {
		t.Fatal(err)
	}
	if other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/user", pid)); err != nil || other == own {
		t.Fatalf("process %d has no user namespace of its own: %q, %v", pid, other, err)
	}
}

// TestUserNamespaceNode checks that a node in a user namespace runs its half of a split project, with all protections.
func TestUserNamespaceNode(t *testing.T) {
	t.Parallel()
	b := newUsernsPair(t, debianDocker)
	b.server.project("shop", usernsProject).compose("up", "-d", "proxy", "cache")
	b.home.project("shop", usernsProject).compose("up", "-d", "--join", "app", "db")
	b.checkUsernsProject()
	b.checkAgentPorts()
}

func (b *machinePair) checkUsernsProject() {
	b.server.gets("shop-proxy-1", map[string]string{"app": "app"})
	b.server.gets("shop-cache-1", map[string]string{"db": "db"})
	b.home.gets("shop-app-1", map[string]string{"proxy": "proxy"})
	b.home.gets("shop-db-1", map[string]string{"cache": "cache"})
	b.checkUsernsPorts()
	b.checkUsernsIsolation()
	b.home.awaitNoFindings()
}

func (b *machinePair) checkUsernsPorts() {
	b.server.forward("8081", "app:80")
	b.server.forward("--node", b.home.name, "8082", "proxy:80")
	b.server.forward("--node", b.home.name, "127.0.0.1:8083", "db:80")
	for _, call := range []struct {
		from     *testx.NetNS
		to, want string
	}{
		{b.site.router, "192.168.1.12:8080", "app"},
		{b.home.host, "127.0.0.1:8080", "app"},
		{b.in.lan.Outside, "192.0.2.1:8081", "app"},
		{b.site.router, "192.168.1.12:8082", "proxy"},
		{b.home.host, "127.0.0.1:8082", "proxy"},
		{b.home.host, "127.0.0.1:8083", "db"},
	} {
		b.home.eventually(call.to+" leads to "+call.want, func() error {
			out, err := call.from.Output("timeout", "5", "busybox", "wget", "-Y", "off", "-qO-", "http://"+call.to+"/")
			if err == nil && out != call.want+"\n" {
				return fmt.Errorf("the answer is %q", out)
			}
			return err
		})
	}
}

// checkUsernsIsolation checks that containers do not reach the project's other network, and that the LAN reaches neither a
// container's own address nor a port that is forwarded at 127.0.0.1.
func (b *machinePair) checkUsernsIsolation() {
	cache, db := b.server.endpointsOf("shop-cache-1")[0].Address.String(), b.home.endpointsOf("shop-db-1")[0].Address.String()
	b.wantClosedToFront(cache+":80", db+":80")
	b.site.router.Run(b.t, "ip", "route", "add", db, "via", "192.168.1.12")
	if out := b.site.router.Run(b.t, "sh", "-c", printOpenPorts(db+":80", "192.168.1.12:8083")); out != "" {
		b.t.Errorf("the LAN reaches %q", out)
	}
}

// checkAgentPorts checks that the containers of a managed network reach no agent.
func (b *machinePair) checkAgentPorts() {
	const serverAgent, homeAgent = "192.0.2.1:9640", "192.168.1.12:9640"
	// The agents do listen, and their port number stays usable at a machine that is no node.
	for _, agent := range []string{serverAgent, homeAgent} {
		b.home.host.Run(b.t, "busybox", "nc", "-w", pingWait, strings.TrimSuffix(agent, ":9640"), "9640", "-e", "true")
	}
	b.home.background(b.in.lan.Outside, probe, "respond", "stranger", "9640")
	b.home.eventually("app reaches the agents' port number at a stranger", func() error {
		if out, err := b.home.shell("shop-app-1", printOpenPorts("192.0.2.254:9640")); out == "" {
			return fmt.Errorf("no connection: %w", err)
		}
		return nil
	})

	b.wantClosedToFront(serverAgent, homeAgent)
}

// wantClosedToFront fails if a container of the network front, on either machine, can connect to a target.
func (b *machinePair) wantClosedToFront(targets ...string) {
	b.t.Helper()
	for container, m := range map[string]*node{"shop-app-1": b.home, "shop-proxy-1": b.server} {
		if out, err := m.shell(container, printOpenPorts(targets...)); err != nil || out != "" {
			b.t.Errorf("%s reaches %q: %v", container, out, err)
		}
	}
}

// printOpenPorts returns a script that prints each ADDRESS:PORT that accepts a connection within two seconds.
func printOpenPorts(targets ...string) string {
	return "for at in " + strings.Join(targets, " ") + `; do { busybox nc -w 2 ${at%:*} ${at#*:} -e true 2>/dev/null && echo $at; } & done; wait`
}
