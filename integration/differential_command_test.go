//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const commandsFile = `
services:
  db: {image: app, environment: {WHO: db, PASSWORD: $SECRET}, restart: unless-stopped, volumes: [/data]}
  web: {image: app, environment: {WHO: web1}, depends_on: [db], ports: ["8080:80"], volumes: ["./state:/state"]}
  worker: {image: app, depends_on: {db: {condition: service_started, restart: true}}}
  named: {image: app, container_name: first}
  tool: {image: app, profiles: [tools]}
`

// TestDifferentialLifecycle: the everyday subcommands do the same to the same containers.
func TestDifferentialLifecycle(t *testing.T) {
	t.Parallel()
	differential(t, commandsFile, []testx.Image{appImage(t, "v1")}, func(s *engineSide) {
		for _, command := range []string{
			"create db", "start db", "up -d web", "up --no-start", "up -d", "up -d", "up -d web", "up -d --remove-orphans web",
			"stop web", "start web", "restart web", "restart -t 1 db", "restart --no-deps db", "pause web", "unpause web", "kill web", "up -d",
			"up -d --force-recreate --no-deps web", "up -d --force-recreate web", "up -d --scale worker=3", "up -d --scale worker=2", "up -d",
			"up -d tool", "up -d --remove-orphans", "stop tool", "rm -f tool", "rm -sf named", "stop", "start", "down web", "up -d",
		} {
			s.must(command)
		}
		s.do("up -d nothing")
		s.is("an unknown flag", fmt.Sprint(s.run("", "up", "-d", "--no-such-flag").code != 0), "true")
		s.is("ps of one service", fmt.Sprint(len(strings.Fields(s.must("ps -q web").stdout))), "1")
		s.is("port", s.must("port web 80").stdout, "0.0.0.0:8080\n")
		s.is("exec", s.feed("input", "exec -T web sh -c", "cat; exit 3").stdout, "input")
		s.must("logs --tail 1 web")
		s.must("cp web:/www/index.html copy")

		s.edit("WHO: web1", "WHO: web2")
		s.must("up -d --no-recreate")
		s.shows("8080/", "web1")
		s.must("up -d")
		s.shows("8080/", "web2")
		s.edit("container_name: first", "container_name: second")
		s.must("up -d")
		s.edit("  named: {image: app, container_name: second}\n", "")
		s.must("up -d")
		s.must("up -d --remove-orphans")
		s.write(".env", "COMPOSE_PROFILES=tools\n")
		s.must("up -d")

		s.sh("p-db-1", "echo kept >/data/file")
		s.edit("image: app, environment: {WHO: db", "image: missing, pull_policy: never, environment: {WHO: db")
		s.do("up -d db")
		s.edit("image: missing, pull_policy: never, environment: {WHO: db", "image: app, environment: {WHO: db2")
		s.must("up -d db")
		s.is("an anonymous volume", s.sh("p-db-1", "cat /data/file"), "kept")
		s.must("up -d --force-recreate -V db")
		s.is("a renewed anonymous volume", s.sh("p-db-1", "ls /data"), "")

		address := s.sh("p-db-1", "hostname -i")
		s.crash("p-db-1")
		s.answers("p-web-1", "timeout 2 wget -qO- http://"+address, "db2")
		s.must("down -t 1")
		s.must("ps")
		s.must("logs")
	})
}

// TestDifferentialOneOff: `run` with its flags.
func TestDifferentialOneOff(t *testing.T) {
	t.Parallel()
	differential(t, commandsFile, []testx.Image{appImage(t, "v1")}, func(s *engineSide) {
		s.is("run starts the dependencies", s.must("run --rm web wget -qO- http://db").stdout, "db\n")
		s.write("sub/file", "mounted")
		for _, tt := range []struct{ flags, script, want string }{
			{"-e A=$x -e WHO=other", "echo $A $WHO", "$x other\n"},
			{"-u 1000 -w /tmp", "id -u; pwd", "1000\n/tmp\n"},
			{"-v " + s.path + "/sub:/sub:ro -v extra:/extra", "cat /sub/file; ls /extra", "mounted"},
			{"--interactive=false -l a=b", "cat", ""},
			{"--use-aliases", "sleep 2; httpd -h /www; wget -qO- http://web", "v1"},
		} {
			s.is(tt.flags, s.must("run --rm", append(strings.Fields(tt.flags), "web", "sh", "-c", tt.script)...).stdout, tt.want)
		}
		s.is("--entrypoint", s.must("run --rm --entrypoint", "echo a", "web", "b c").stdout, "a b c\n")
		s.is("a service of a profile", s.must("run --rm tool echo tool").stdout, "tool\n")
		s.do("run --rm nothing true")

		s.must("run -d --name job -p 8081:80 web")
		s.shows("8081/", "web1")
		s.is("the service's port without --service-ports", s.get("8080/"), "")
		s.do("run --name job web true")
		s.must("run -d --name ports --service-ports web")
		s.shows("8080/", "web1")
		s.nerd("rm", "-f", "job", "ports")

		s.must("run web sh -c", "echo once >>/state/runs")
		s.must("up -d")
		s.must("stop")
		s.must("start")
		s.is("runs of a one-off command", s.sh("p-web-1", "cat /state/runs"), "once")
		s.is("one-off containers in ps", fmt.Sprint(strings.Contains(s.run("", "ps", "-a").stdout, "-run-")), s.listed("one-off containers", "true", "false"))

		engine := map[bool]string{true: "docker", false: binary}[s.daemon != nil]
		r := s.output(s.command(s.path, "script", "-qec", engine+" compose run --rm web sh -c 'sleep 1; tty; exit 5'", "/dev/null"))
		if r.code != 5 || !strings.Contains(r.stdout, "/dev/pts/") {
			s.t.Errorf("run on a terminal: %v", r)
		}
	})
}

const conditionsFile = `
services:
  sick: {image: app, healthcheck: {test: "false", interval: 300ms, retries: 2}}
  slow: {image: app, healthcheck: {test: "false", interval: 1s, start_period: 1h}}
  late: {image: app, healthcheck: {test: "test -e /tmp/$$WHO || ! touch /tmp/$$WHO", interval: 1s, retries: 1, start_period: 1h, start_interval: 300ms}, environment: {WHO: x}}
  plain: {image: app}
  failing: {image: app, command: [sh, -c, "sleep 1; exit 4"]}
  after-sick: {image: app, depends_on: {sick: {condition: service_healthy}}}
  after-late: {image: app, depends_on: {late: {condition: service_healthy}}}
  after-plain: {image: app, depends_on: {plain: {condition: service_healthy}}}
  after-failing: {image: app, depends_on: {failing: {condition: service_completed_successfully}}}
  optional: {image: app, depends_on: {sick: {condition: service_healthy, required: false}}}
`

// TestDifferentialConditions: depends_on, --wait and the foreground, with programs that fail.
func TestDifferentialConditions(t *testing.T) {
	t.Parallel()
	differential(t, conditionsFile, []testx.Image{appImage(t, "v1")}, func(s *engineSide) {
		for _, service := range []string{"after-sick", "after-plain", "after-failing"} {
			r := s.run("", "up", "-d", service)
			s.is("up "+service, fmt.Sprint(r.code, s.sh("p-"+service+"-1", "echo running")), "1")
			s.is(service+" exists", s.nerd("ps", "-a", "--format", "{{.Names}}", "--filter", "name="+service), s.listed("a service whose dependency fails", "p-"+service+"-1\n", ""))
			s.run("", "rm", "-f", service)
		}
		s.changes()
		s.must("up -d after-late optional")
		s.must("up -d --no-deps after-sick")
		s.must("up --wait late plain")
		s.do("up --wait sick")
		s.do("up --wait --wait-timeout 2 slow")
		s.must("down")
		s.must("up failing")
		s.is("--exit-code-from", fmt.Sprint(s.do("up --exit-code-from failing failing plain").code), "4")
		s.is("--abort-on-container-exit", fmt.Sprint(s.do("up --abort-on-container-exit failing plain").code), "4")
	})
}
