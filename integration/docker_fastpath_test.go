//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"
)

const fastProject = composeServer + `name: fast
services:
  web: {<<: *server, environment: {WHO: web}, ports: ["8080:80"]}
  app: {<<: *server, environment: {WHO: app}}
  db: {<<: *server, environment: {WHO: db}}
`

// TestDockerFastPath checks that the eBPF fast path carries the traffic of a Docker project that spans two machines.
// This includes traffic to a container port that is also published on the host. The test also checks that a container
// can be recreated while the agent is stopped.
func TestDockerFastPath(t *testing.T) {
	t.Parallel()
	in, o := newLab(t), nodeOptions{docker: debianDocker, config: fastPathConfig}
	site := in.newSite(10)
	first := in.newNode(o).atSite(site, 11)
	second := in.newNode(o).atSite(site, 12)
	first.initCluster()
	second.startAgent()
	second.joinAt(first, "192.168.1.11")
	project := first.project("fast", fastProject)
	project.compose("up", "-d", "web", "app")
	second.project("fast", fastProject).compose("up", "-d", "--join", "db")
	first.takes("direct", second)
	second.takes("direct", first)

	for from, bed := range map[string]*node{"fast-app-1": first, "fast-db-1": second} {
		bed.gets(from, map[string]string{"web": "web", "192.168.1.11:8080": "web"})
		_, before := first.fastPath()
		bed.gets(from, map[string]string{"web": "web"})
		if check, after := first.fastPath(); after == before {
			t.Errorf("the fast path has carried nothing from %s: %s", from, check.Reason)
		}
		if out := bed.cli("trace", from, "fast-web-1"); !strings.Contains(out, ", TCP and UDP bypass") {
			t.Errorf("the trace from %s does not name the fast path:\n%s", from, out)
		}
	}
	first.awaitNoFindings()

	if err := first.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	project.plain("up", "-d", "--force-recreate", "web")
	first.eventually("app reaches the new web", func() error {
		_, err := first.daemon.do("exec", "fast-app-1", "timeout", "5", "wget", "-qO-", "http://web/")
		return err
	})
	first.startAgent()
	second.gets("fast-db-1", map[string]string{"web": "web", "app": "app"})
}
