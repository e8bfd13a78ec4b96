//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// stellarRun starts a server that answers with its name.
func (b *node) stellarRun(name string, flags ...string) composeResult {
	args := append([]string{"run", "-d", "--pull=never", "--name", name}, flags...)
	return b.output(b.command("/", binary, append(args, testx.BusyboxName, "sh", "-c", "echo "+name+" >/tmp/index.html; exec httpd -f -h /tmp")...))
}

func (b *node) mustRun(name string, flags ...string) {
	b.t.Helper()
	if r := b.stellarRun(name, flags...); r.code != 0 {
		b.t.Fatalf("stellar run %s: %v", name, r)
	}
}

// TestPortsOnOtherHosts: ports are published where the agent does not see nerdctl's data root, and
// where there is no iptables. One that cannot be published fails the command.
func TestPortsOnOtherHosts(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	config := fmt.Sprintf("address = %q\ncgroup_manager = \"cgroupfs\"", b.containerd.Address) // /var/lib is private to containerd
	b.env = append(b.env, "NERDCTL_TOML="+writeConfig(t, config))
	for i, path := range []string{os.Getenv("PATH") + ":/usr/sbin", "/usr/bin"} {
		b.env = append(b.env, "PATH="+filepath.Dir(b.nerdctl)+":"+path)
		name := fmt.Sprint("web", i)
		b.mustRun(name, "-p", fmt.Sprintf("808%d:80", i))
		b.project(name, composeServer+fmt.Sprintf(`services: {app: {<<: *server, ports: ["809%d:80"]}}`, i)).compose("up", "-d")
		b.serves(b.outside, fmt.Sprint("192.0.2.1:808", i), name)
		b.serves(b.outside, fmt.Sprint("192.0.2.1:809", i), "app")
		if got := b.nerd("port", name) + b.nerd("port", name+"-app-1"); strings.Count(got, "80/tcp -> ") != 2 {
			t.Errorf("nerdctl port prints %s", got)
		}
	}
	for _, port := range []string{"[::1]:8082:80", "192.0.2.99:8082:80", "8082:80/sctp"} {
		b.project("bad", composeServer+`services: {app: {<<: *server, ports: ["`+port+`"]}}`).refuses(2, "published", "up", "-d")
		if r := b.stellarRun("bad", "-p", port); r.code == 0 {
			t.Errorf("stellar run -p %s: %v", port, r)
		}
	}
}

// TestHostGateway: host-gateway is the host's own address, while a named network exists and after it is gone.
func TestHostGateway(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", composeServer+"services: {web: {<<: *server}}")
	d.compose("up", "-d")
	b.mustRun("server", "-p", "192.0.2.1:8080:80", "--add-host", "host:host-gateway")
	b.nerd("run", "-d", "--pull=never", "--name", "plain", "--net", "none", "-l", "stellar.io/network=true", "--add-host", "host:host-gateway", testx.BusyboxName, "sleep", "infinity")
	b.gets("plain", map[string]string{"host:8080": "server"})
	d.compose("down")
	b.gets("plain", map[string]string{"host:8080": "server"})
	b.gets("server", map[string]string{"host:8080": "server"})
}

// TestFixedAddresses: the only node of a cluster takes a network's whole range for a fixed address, and the
// network keeps its containers, settings and grants. With two nodes, the command says what is possible.
func TestFixedAddresses(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	a, other := in.newNode(nodeOptions{nerdctl: true}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	a.startAgent("--init")
	a.awaitReady()
	b := a
	b.cli("network", "create", "media", "--subnet", "10.20.0.0/16", "--allow-from", "192.168.1.0/24", "--allow-namespace", "default,team")
	b.cli("network", "create", "proxy", "--subnet", "192.168.90.0/24")
	b.cli("network", "allow", "default", "media", "--port", "tcp/80")
	b.mustRun("client")
	b.mustRun("low", "--network", "media", "--ip", "10.20.0.2")
	b.mustRun("high", "--network", "media", "--ip", "10.20.1.10")
	b.gets("client", map[string]string{"10.20.0.2": "low", "10.20.1.10": "high"})
	if out := b.cli("network", "inspect", "media"); !strings.Contains(out, "192.168.1.0/24") || !strings.Contains(out, "team") {
		t.Errorf("the network has lost settings:\n%s", out)
	}
	if out, err := b.run("network", "set", "media", "--subnet-prefix", "31"); err == nil {
		t.Errorf("subnets of /31: %s", out)
	}
	b.gets("low", map[string]string{"high": "high"})

	other.startAgent()
	other.joinAt(a, "192.0.2.1")
	if r := b.stellarRun("last", "--network", "proxy", "--ip", "192.168.90.254"); r.code != 5 || !strings.Contains(r.stderr, "192.168.90.0/26") {
		t.Errorf("an address outside the node's subnet: %v", r)
	}
	b.cli("network", "set", "media", "--add-subnet", "10.21.0.0/16")
	other.in("media", "far")
	b.gets("low", map[string]string{"high": "high"})
}

// TestOldNerdctl: the error names nerdctl's version, and not the user's file.
func TestOldNerdctl(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("old", composeServer+"services: {web: {<<: *server}}")
	b.env = append(b.env, "PATH="+d.path+":/usr/bin")
	pretend := func(version string) {
		script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != --version ] || exec echo nerdctl version %s\nexec %s \"$@\"\n", version, b.nerdctl)
		if err := os.WriteFile(filepath.Join(d.path, "nerdctl"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	pretend("1.7.7")
	d.refuses(4, "needs nerdctl 2.2 or later", "up", "-d")
	pretend("2.1.6")
	if r := d.compose("up", "-d"); !strings.Contains(r.stderr, "supports nerdctl 2.2 or later") {
		t.Errorf("no warning: %v", r)
	}
}
