package integration

import (
	"encoding/json"
	"strings"
	"testing"
)

// wantChanged runs a command that must succeed, and checks the field changed of its JSON.
func (n *node) wantChanged(want bool, args ...string) {
	n.t.Helper()
	out := n.cli(append(args, "-o", "json")...)
	var result struct{ Changed *bool }
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
	if result.Changed == nil || *result.Changed != want {
		n.t.Errorf("on %s, `stellar %s` must report changed: %t, but prints:\n%s", n.name, strings.Join(args, " "), want, out)
	}
}

// changesOnce runs a command twice. Only the first run may report a change.
func (n *node) changesOnce(command string) {
	n.t.Helper()
	n.wantChanged(true, strings.Fields(command)...)
	n.wantChanged(false, strings.Fields(command)...)
}

// TestRepeatedCommands types each command of a set-up script twice, on a server and on a machine behind a NAT.
func TestRepeatedCommands(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	server, home := j.add(nil), j.add(j.newSite(10))
	const initialize = "cluster init --network auto --ipv6 --ipv6-prefix fd00:a::/96"
	server.changesOnce(initialize)
	server.refuses(7, "subnets of /22, not /24", "cluster", "init", "--network", "auto", "--subnet-prefix", "24")

	join := "cluster join 192.0.2.1 --token-file " + writeConfig(t, server.token())
	home.changesOnce(join)
	home.wantChanged(false, "cluster", "join", "192.0.2.1")
	home.refuses(7, "already belongs to a cluster", "cluster", "init", "--network", "auto")
	home.refuses(7, "already belongs to a cluster", strings.Fields(join+" --replace "+server.name)...)
	home.awaitReady()

	home.start("web")
	server.awaitOutput("2222", "port", "add", "2222", "web:22", "--dry-run")
	for _, command := range []string{
		"network create shop",
		"network create shop --discovery",
		"network create lab --subnet 10.99.0.0/16 --subnet-prefix 24 --internal",
		"network allow shop lab --port tcp/5432",
		"network allow shop lab",
		"dns set Printer 192.168.1.7",
		"dns set printer 192.168.1.8",
		"dns set *.home.example.com web",
		"port add 2222 web:22 --yes",
		"port add 2222 web:22 --allow-from 203.0.113.7 --yes",
		"port add 2222 web:22 --allow-from any --yes",
		"port add 2223 web:22 --pin " + home.name + " --yes",
	} {
		server.changesOnce(command)
	}
	server.refuses(7, "lab has 10.99.0.0/16", "network", "create", "lab", "--subnet", "10.98.0.0/16")
	server.refuses(7, "forwarded to web:22 already", "port", "add", "2222", "web:23")

	// A host route inside an existing network, as Docker's bridge has one, does not make the repetition a conflict.
	server.host.Run(t, "ip", "link", "add", "other0", "up", "type", "veth", "peer", "name", "other1")
	server.host.Run(t, "ip", "address", "add", "10.99.200.1/24", "dev", "other0")
	server.systemctl("restart") // The agent caches the hosts' ranges.
	server.wantChanged(false, strings.Fields(initialize)...)
	server.awaitOutput("lab", "network", "inspect", "lab")
	server.wantChanged(false, "network", "create", "lab", "--subnet", "10.99.0.0/16", "--internal")
	server.host.Run(t, "ip", "link", "delete", "other0")

	home.reinstall()
	home.changesOnce("cluster join 192.0.2.1 --replace " + home.name + " --token-file " + writeConfig(t, server.token("--replace", home.name)))
}
