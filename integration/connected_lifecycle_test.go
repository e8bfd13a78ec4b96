//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// lastingProject is a compose file whose services answer with their service and machine. The first instruction of each
// container lists its interfaces. The app has two networks, and the database has one.
const lastingProject = `
x-service: &service
  image: ` + testx.BusyboxName + `
  pull_policy: never
  restart: unless-stopped
  stop_signal: SIGKILL
  command: [sh, -c, 'echo /sys/class/net/* >/tmp/interfaces; echo $$WHO@${MACHINE} >/tmp/index.html; exec httpd -f -h /tmp']
services:
  app: {<<: *service, environment: {WHO: app}, networks: [default, proxy]}
  db: {<<: *service, environment: {WHO: db}, volumes: ["data:/data"]}
  web: {<<: *service, environment: {WHO: web}}
volumes: {data: {}}
networks: {proxy: {external: true}}
`

// lastingShop runs lastingProject with app and db at home, and with web on the server.
type lastingShop struct {
	*machinePair
	atHome, atServer *composeDir
}

// TestConnectionLasts splits a project by `stellar docker connect` alone, without `stellar compose`. The connections must
// last through `docker compose down`, a prune, reboots and the loss of the leader.
func TestConnectionLasts(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: newDocker})
	s := lastingShop{p, p.home.project("shop", lastingProject), p.server.project("shop", lastingProject)}
	s.connect()
	s.stopDatabaseBesideStrayCopy()

	s.t.Log("docker compose down, a prune, and up")
	s.recreateAtHome()
	s.worksAcrossMachines()

	s.t.Log("a reboot in which Docker starts before the agent")
	s.home.powerOff()
	s.home.powerOnWithDocker(true)
	s.worksAcrossMachines()

	s.t.Log("a reboot and new networks, without a leader")
	s.server.powerOff()
	s.home.powerOff()
	s.home.bootInSystemdOrder()
	s.startedWithInterfacesAtHome()
	s.recreateAtHome()

	s.t.Log("the leader boots")
	s.server.bootInSystemdOrder()
	s.startedWithInterfaces(s.server, "shop-web-1", 1)
	s.worksAcrossMachines()
	s.server.findsExactly("--all-nodes")
}

func (s lastingShop) connect() {
	s.atHome.write(".env", "MACHINE=home\n")
	s.atServer.write(".env", "MACHINE=server\n")
	s.home.docker("network", "create", "proxy")
	s.server.docker("network", "create", "proxy")
	s.atHome.plain("up", "-d", "app", "db")
	s.atServer.plain("up", "-d", "web")
	s.home.stellarDocker("connect", "shop_default", "proxy")
	s.server.stellarDocker("connect", "--join", "shop_default")
	s.server.cli("network", "set", "shop-default", "--discovery")
	s.worksAcrossMachines()
	s.server.findsExactly("--all-nodes")
}

// stopDatabaseBesideStrayCopy starts an empty database on the server while the real database is stopped. No client may
// reach the copy.
func (s lastingShop) stopDatabaseBesideStrayCopy() {
	s.atHome.plain("stop", "db")
	s.server.seesServices("shop", s.home, "app running", "db stopped")
	s.atServer.plain("up", "-d", "db")
	s.home.seesServices("shop", s.server, "db running stray", "web running")
	s.server.findsExactly("", "service-stray shop/db")
	s.discovers(s.server, "shop-web-1", s.home.name+":exited",
		"ps", "-a", "--filter", "name=shop-db", "--format", `{{.Label "stellar.io/node"}}:{{.State}}`)
	for client, m := range map[string]*node{"shop-web-1": s.server, "shop-app-1": s.home} {
		if page, err := m.daemon.do("exec", client, "timeout", "5", "wget", "-qO-", "http://db/"); err == nil {
			s.t.Errorf("%s reaches %s while the real database is stopped", client, page)
		}
	}
	s.atHome.plain("start", "db")
	s.worksAcrossMachines()
	s.atServer.compose("down", "db") // The finding suggests this command.
	s.home.seesServices("shop", s.server, "web running")
}

// recreateAtHome removes the containers and networks at home with Docker's commands, and creates them again.
func (s lastingShop) recreateAtHome() {
	s.atHome.plain("down")
	s.home.docker("network", "prune", "--force")
	s.home.seesServices("shop", s.home, "app absent", "db absent")
	if left := s.home.docker("network", "ls", "--filter", "type=custom", "--format", "{{.Name}}"); left != "" {
		s.t.Fatalf("after the prune, Docker has the networks %s", left)
	}
	s.home.docker("network", "create", "--subnet", "172.29.0.0/24", "proxy")
	s.atHome.plain("up", "-d", "app", "db")
	s.startedWithInterfacesAtHome()
}

func (s lastingShop) startedWithInterfacesAtHome() {
	s.t.Helper()
	s.startedWithInterfaces(s.home, "shop-app-1", 2)
	s.startedWithInterfaces(s.home, "shop-db-1", 1)
	s.home.prints("shop-app-1", "wget -qO- http://db/", "db@home")
}

// startedWithInterfaces checks how many of Stellar's interfaces the container's first instruction saw.
func (s lastingShop) startedWithInterfaces(m *node, container string, want int) {
	s.t.Helper()
	var interfaces string
	// The container's web server starts after that instruction, so it cannot serve the file of an earlier start.
	m.eventually(container+" has started", func() (err error) {
		interfaces, err = m.daemon.do("exec", container, "wget", "-qO-", "http://127.0.0.1/interfaces")
		return err
	})
	if strings.Count(interfaces, "/ethstellar") != want {
		s.t.Errorf("%s started with %s, want %d interfaces of Stellar\n%s", container, interfaces, want, m.tail())
	}
}

// worksAcrossMachines waits until names, `service ls` and discovery are right on both machines.
func (s lastingShop) worksAcrossMachines() {
	s.t.Helper()
	s.server.prints("shop-web-1", "wget -qO- http://db/", "db@home")
	s.server.prints("shop-web-1", "wget -qO- http://app/", "app@home")
	s.home.prints("shop-app-1", "wget -qO- http://web/", "web@server")
	s.server.seesServices("shop", s.home, "app running", "db running")

	addressOfDatabase := []string{"container", "inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "shop-db-1"}
	s.discovers(s.home, "shop-app-1", s.home.docker(addressOfDatabase...), addressOfDatabase...)
	s.discovers(s.server, "shop-web-1", fmt.Sprint(s.home.endpointsOf("shop-db-1")[0].Address), addressOfDatabase...)
}

// discovers runs Docker's client against the discovery socket, in a container's network namespace, until it prints want.
func (s lastingShop) discovers(m *node, container, want string, args ...string) {
	s.t.Helper()
	pid := m.docker("inspect", "--format", "{{.State.Pid}}", container)
	client := []string{"--target", pid, "--net", "docker", "-H", "unix://" + m.discoverySocket("shop-default")}
	m.eventually("discovery answers "+container, func() error {
		if r := m.output(m.command("/", "nsenter", append(client, args...)...)); strings.TrimSpace(r.stdout) != want {
			return fmt.Errorf("want %s, got %v", want, r)
		}
		return nil
	})
}
