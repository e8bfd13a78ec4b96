//go:build release

package integration

import (
	"errors"
	"regexp"
	"strings"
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

// TestConnectKeepsIsolation types `stellar docker connect` for networks and containers that must stay apart, and follows the
// hints of its refusals.
func TestConnectKeepsIsolation(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	atServer, atHome := p.project("unused", "services: {web: {<<: *server}}")
	server, c := dockerConsole{p.server, atServer}, dockerConsole{p.home, atHome}
	c.refusesToConnect(server)
	c.recreatesNetwork()
	c.changesCluster()
}

func (c dockerConsole) refusesToConnect(server dockerConsole) {
	c.types("for n in proxy a_b a-b vault; do docker network create $n; done; docker network create -o com.docker.network.bridge.enable_icc=false apart", 0)
	c.types("serve app proxy; serve typo proxy --label stellar.io/mtu=huge", 0)
	c.types("stellar docker connect proxy bridge", 2, "built-in")
	for _, command := range []string{"docker connect proxy", "docker revert", "compose up -d", "run --rm " + testx.BusyboxName + " true"} {
		c.types("DOCKER_HOST=unix://"+server.daemon.socket()+" stellar "+command, 2, "another Docker daemon", "rootless")
	}
	c.types("stellar docker connect proxy apart", 7, "enable_icc=false")
	c.types("stellar docker connect a_b a-b", 7, "would both belong")
	c.types("serve capital proxy --label Stellar.io/Network=false; serve out proxy --label stellar.io/network=no", 0)
	c.types("stellar docker connect proxy", 0, "typo gets no interface", "capital gets no interface: unknown key Stellar.io/Network")
	for name, interfaces := range map[string]int{"app": 2, "typo": 1, "capital": 1, "out": 1} {
		c.wantInterfaces(name, interfaces)
	}
	c.followsHint(server.types("stellar network set proxy --internal", 7, "cannot become internal"), "stellar docker disconnect")
	c.types("docker rm -f typo capital out", 0)
	c.wantInterfaces("app", 1)

	server.types("stellar network create vault --internal --allow-namespace default", 0)
	c.types("stellar docker connect vault", 7, "the Stellar network vault is internal")
	c.types("docker network rm vault; docker network create --internal vault", 0)
	server.followsHint(c.types("stellar docker connect vault", 8, "closed to Docker"), "stellar network set")
	c.types("stellar docker connect vault", 0)
	c.types("serve leaky bridge --label stellar.io/network=vault", 0)
	c.reports("recreate the container with --network none")
	c.wantInterfaces("leaky", 1)
	c.types("docker rm -f leaky; stellar docker disconnect vault", 0)
}

// recreatesNetwork has Docker create a connected network again, first as an internal network and then as before.
func (c dockerConsole) recreatesNetwork() {
	c.types("docker network create mesh; serve old mesh; stellar docker connect mesh", 0)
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
	c.types("stellar docker disconnect mesh", 0)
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
