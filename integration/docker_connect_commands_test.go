//go:build release

package integration

import (
	"errors"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// dockerConsole is a machine with Docker on which a test types shell commands.
type dockerConsole struct {
	*node
	shop *composeDir // the working directory
}

// types runs a shell command, checks its exit code and output, and returns the output. `serve NAME NETWORK [FLAG…]`
// starts a web server that answers with its name.
func (c dockerConsole) types(line string, code int, texts ...string) string {
	c.t.Helper()
	const serve = `serve() { name=$1 net=$2; shift 2; docker run -d --name $name --network $net --stop-signal KILL "$@" ` + testx.BusyboxName +
		` sh -c "ip -o link >/tmp/links; echo $name >/tmp/index.html; exec httpd -f -h /tmp" >/dev/null; }; `
	r := c.shop.typed(serve + line)
	c.t.Logf("%s$ %s\n%s%s", c.name, line, r.stderr, r.stdout)
	wantOutput(c.t, r, code, texts...)
	return r.stderr + r.stdout
}

// followsHint types the first command in the output that begins with prefix.
func (c dockerConsole) followsHint(output, prefix string) {
	c.t.Helper()
	command := regexp.MustCompile(prefix + "[^`\n]*").FindString(output)
	if command == "" {
		c.t.Fatalf("the output has no hint %q", prefix)
	}
	c.types(command, 0)
}

// reports waits until `stellar check` prints the text, and returns its output.
func (c dockerConsole) reports(text string) (output string) {
	c.t.Helper()
	c.eventually("check prints "+text, func() error {
		output = c.shop.typed("stellar check").stdout
		if !strings.Contains(output, text) {
			return errors.New(output)
		}
		return nil
	})
	c.t.Log(output)
	return output
}

func (c dockerConsole) wantInterfaces(container string, want int) {
	c.t.Helper()
	if got := c.interfaces(container); got != want {
		c.t.Fatalf("%s has %d interfaces, want %d", container, got, want)
	}
}

// TestDockerConnectCommands types `stellar docker connect`, `disconnect` and `ls`, and the hints that they print.
func TestDockerConnectCommands(t *testing.T) {
	t.Parallel()
	p := newDockerPair(t, "")
	p.home.joinAt(p.server, "192.0.2.1")
	const file = composeServer + "services: {web: {<<: *server, environment: {WHO: web}}, db: {<<: *server, environment: {WHO: db}}}"
	server, home := dockerConsole{p.server, p.server.project("shop", file)}, dockerConsole{p.home, p.home.project("shop", file)}
	home.refusesToConnect(server)
	home.connectsBeforeManaged(server)
	home.joinsProject(server)
	home.createsMissingNetworks(server)
	home.keepsNamesakesApart(server)
	home.recreatesNetwork(server)
	home.disconnectsWithoutLeader(server)
	home.changesCluster()
}

func (c dockerConsole) refusesToConnect(server dockerConsole) {
	c.types("for n in proxy a_b a-b vault; do docker network create $n; done; docker network create -o com.docker.network.bridge.enable_icc=false apart", 0)
	c.types("serve app proxy; serve typo proxy --label stellar.io/mtu=huge", 0)
	c.types("stellar docker connect proxy bridge", 2, "built-in")
	c.types("stellar docker connect host", 2, "stellar service add")
	c.types("stellar docker connect proxy porxy", 4, "no network named", "did you mean proxy?")
	c.followsHint(c.types("stellar docker connect proxy nowhere", 4, "no network named"), "stellar docker ls")
	c.types("stellar docker connect proxy apart", 7, "enable_icc=false")
	c.types("stellar docker connect a_b a-b", 7, "would both belong")
	c.types("DOCKER_HOST=unix://"+server.daemon.socket()+" stellar docker connect proxy", 2, "another Docker daemon")
	c.types("serve capital proxy --label Stellar.io/Network=false; serve out proxy --label stellar.io/network=no", 0)
	c.types("stellar docker connect proxy", 0, "typo gets no interface", "capital gets no interface: unknown key Stellar.io/Network")
	for name, interfaces := range map[string]int{"app": 2, "typo": 1, "capital": 1, "out": 1} {
		c.wantInterfaces(name, interfaces)
	}
	c.followsHint(server.types("stellar network set proxy --internal", 7, "cannot become internal"), "stellar docker disconnect")
	c.types("docker rm -f typo capital out; stellar docker connect proxy --dry-run", 0, "would be connected to the cluster (containers: app).")
	c.types(`test "$(stellar network ls -o name)" = default`, 0)
	c.wantInterfaces("app", 1)

	server.types("stellar network create vault --internal --allow-namespace default", 0)
	c.types("stellar docker connect vault", 7, "the Stellar network vault is internal")
	c.types("docker network rm vault; docker network create --internal vault", 0)
	server.followsHint(c.types("stellar docker connect vault", 8, "closed to Docker"), "stellar network set")
	c.types("stellar docker connect vault", 0)
	c.types("serve leaky bridge --label stellar.io/network=vault", 0)
	c.reports("recreate the container with --network none")
	c.wantInterfaces("leaky", 1)
	c.types("docker rm -f leaky", 0)
	server.types("stellar network rm vault --yes", 0)
	c.followsHint(c.reports("vault no longer exists"), "stellar docker connect")
	c.types("stellar network inspect vault -o json", 0, `"internal": true`)
	server.types("stellar network set vault --discovery", 0)
	c.types("echo n | script -qec 'stellar docker disconnect vault' /dev/null", 1, "deletes these settings: --discovery", "Really disconnect vault")
}

func (c dockerConsole) connectsBeforeManaged(server dockerConsole) {
	c.types("stellar docker connect proxy; stellar network inspect proxy -o json", 0, `"allowFrom": "none"`)
	c.wantInterfaces("app", 2)
	c.types("stellar docker connect proxy", 0, "already connected")
	server.followsHint(server.types("stellar network create proxy --docker --discovery", 7, "other settings"), "stellar network create")
	server.types("serve edge proxy; stellar network set proxy --discovery; stellar docker ls", 0, "managed")
	server.gets("edge", map[string]string{"app": "app"})
	server.types("stellar docker connect proxy", 7, "is managed")
	server.types("stellar docker disconnect proxy", 7, "is managed")

	c.types("serve stopped proxy; docker stop stopped; stellar docker disconnect proxy; stellar network inspect proxy -o json", 0, `"nodes": 1`)
	c.wantInterfaces("app", 1)
	c.types("echo n | script -qec 'stellar docker connect proxy' /dev/null", 1, "already on "+server.name, "make them public: app, stopped.", "Really share proxy")
	c.wantInterfaces("app", 1)
	c.types("script -qec 'stellar docker connect proxy --yes' /dev/null", 0, "is connected")
	c.gets("app", map[string]string{"edge": "edge"})
}

func (c dockerConsole) joinsProject(server dockerConsole) {
	c.types("docker compose up -d db; stellar docker connect shop_default; stellar service ls -o name", 0, "shop/db")
	out := c.types("stellar compose down; stellar network inspect shop-default -o json; stellar docker ls", 0, `"nodes": 1`, "(absent)")
	if strings.Contains(out, "warning") {
		c.t.Error("down warns of a connected network")
	}
	c.types("docker compose up -d db", 0)
	c.gets("shop-db-1", map[string]string{"db": "db"})
	c.types(`stellar docker disconnect shop_default; test -z "$(stellar service ls shop -o name)"`, 0)
	c.reports("no findings")
	server.types("stellar compose up -d web", 0)
	refusal := c.types("stellar docker connect shop_default", 7, "also on "+server.name)
	c.followsHint(refusal, "docker network create")
	c.types("stellar docker disconnect shop-"+c.name+" && docker network rm shop-"+c.name, 0)
	c.followsHint(refusal, "stellar docker connect shop_default")
	server.gets("shop-web-1", map[string]string{"db": "db"})
}

// createsMissingNetworks connects networks that only the server's Docker has, one of which belongs to a compose project.
func (c dockerConsole) createsMissingNetworks(server dockerConsole) {
	server.types("docker network create --internal back; serve store back; stellar docker connect back", 0)
	c.types("stellar docker connect back bakc", 4, "did you mean back?")
	c.types("stellar docker connect back --dry-run; docker network inspect back", 1, "would be created")
	c.types("stellar docker connect back -o json; docker network inspect back; serve reader back", 0, `"created": true`, `"Internal": true`)
	c.gets("reader", map[string]string{"store": "store"})
	c.types("docker rm -f reader; stellar docker disconnect back", 0)
	server.types("docker rm -f store; stellar docker disconnect back", 0)

	const file = composeServer + "services: {web: {<<: *server, environment: {WHO: web}}, db: {<<: *server, environment: {WHO: db}}}"
	here, there := dockerConsole{c.node, c.project("wiki", file)}, dockerConsole{server.node, server.project("wiki", file)}
	there.types("docker compose up -d db; stellar docker connect wiki_default", 0)
	here.followsHint(here.types("stellar docker connect wiki_default", 7, "--join"), "stellar docker connect")
	if out := here.types("docker network inspect wiki_default >/dev/null && docker compose up -d web", 0); strings.Contains(out, "not created") {
		c.t.Error("compose warns of the network")
	}
	here.gets("wiki-web-1", map[string]string{"db": "db"})
	here.types("docker compose down; stellar docker connect wiki_default", 0, "is created in Docker")
	for _, machine := range []dockerConsole{here, there} {
		machine.types("docker compose down; stellar docker disconnect wiki_default; stellar service forget wiki; true", 0)
	}
}

// keepsNamesakesApart starts a project panel on each machine, in a plain external network, and then moves both into the
// cluster. Only --join may make them one project.
func (c dockerConsole) keepsNamesakesApart(server dockerConsole) {
	const file = composeServer + "services: {ui: {<<: *server}}\nnetworks: {default: {name: tools, external: true}}"
	here, there := dockerConsole{c.node, c.project("panel", file)}, dockerConsole{server.node, server.project("panel", file)}
	there.types("docker network create tools; docker compose up -d; stellar docker connect tools", 0)
	here.types("docker network create tools; docker compose up -d", 0)
	here.types("stellar docker connect tools --dry-run", 0, "these names in the network tools: panel-ui-1, ui;")
	here.types("stellar docker connect tools --yes", 0)
	for _, machine := range []dockerConsole{here, there, here} {
		machine.types("stellar compose up -d", 0, "stay apart")
	}
	here.types("stellar compose up -d --join", 0, "On other machines: ui on "+server.name)
	for _, machine := range []dockerConsole{here, there} {
		machine.types("stellar compose down; stellar service forget panel; docker network rm tools", 0)
	}
}

// recreatesNetwork connects a network that has --docker, and has Docker create the name again with other settings.
func (c dockerConsole) recreatesNetwork(server dockerConsole) {
	c.types("docker network create mesh; serve old mesh; docker network connect mesh shop-db-1", 0)
	server.types("stellar network create mesh --docker", 0)
	report := c.reports("it is not connected")
	if strings.Count(report, "stellar docker connect") != 1 {
		c.t.Errorf("want one finding, which prints its command once:\n%s", report)
	}
	c.types("docker network disconnect mesh shop-db-1", 0)
	c.followsHint(report, "stellar docker connect")
	c.wantInterfaces("old", 2)
	c.types("docker stop old; docker network rm mesh; docker network create --internal mesh; serve new mesh", 0)
	// The agent trusts a container's saved network ID, because Docker starts no container with an outdated ID.
	c.types("docker start old", 1, "not found")
	c.reports("it is internal, and the Stellar network mesh is not")
	c.types("stellar docker ls; docker exec new grep -c stellar /tmp/links", 1, "(suspended)")
	c.wantInterfaces("new", 1)
	c.types("docker rm -f old new; docker network rm mesh; serve new $(docker network create mesh | cut -c1-12)", 0)
	c.gets("new", map[string]string{"127.0.0.1": "new"})
	c.types("docker exec new cat /tmp/links", 0, "ethstellar0")
	c.reports("no findings")
}

func (c dockerConsole) disconnectsWithoutLeader(server dockerConsole) {
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		c.t.Fatal(err)
	}
	c.types("stellar docker ls", 0, "connected")
	c.types("stellar docker connect a_b", 6, "shows a leader")
	out := c.types("stellar docker disconnect proxy", 0, "keeps its subnet")
	c.wantInterfaces("app", 1)
	server.startAgent()
	server.awaitReady()
	c.reports("no findings")
	c.followsHint(out, "stellar docker disconnect")
	c.types("stellar network inspect proxy -o json", 0, `"nodes": 1`)

	before := c.startTimes()
	c.types("stellar docker revert", 0, "Network mesh is disconnected", "Network shop_default is disconnected")
	c.wantInterfaces("shop-db-1", 1)
	if after := c.startTimes(); after != before {
		c.t.Errorf("the revert has restarted a container:\n%s\nwas:\n%s", after, before)
	}
}

func (c dockerConsole) changesCluster() {
	c.types("stellar docker connect proxy; stellar cluster leave --yes --force", 0)
	c.eventually("the agent removes the former cluster's interface", func() error {
		if c.interfaces("app") > 1 {
			return errors.New("app still has it")
		}
		return nil
	})
	c.types("stellar cluster init --network auto; stellar network create proxy", 0)
	out := c.reports("former cluster")
	c.wantInterfaces("app", 1)
	c.followsHint(out, "stellar docker connect")
	c.wantInterfaces("app", 2)
}
