package integration

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestDockerNames: containers of Docker get the cluster's names, and lose no other name, whatever happens to Stellar's DNS server.
func TestDockerNames(t *testing.T) {
	t.Parallel()
	need.Programs(t, "musl-gcc", "dnsmasq")
	musl := filepath.Join(t.TempDir(), "musl")
	if out, err := exec.Command("musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	in := newLab(t)
	serveResolvers(t, in)
	b := in.newNode(nodeOptions{docker: debianDocker, images: []testx.Image{imageWith(t, "resolvers", "getent", "dnsmasq")}}).atPublic(1)
	b.useResolver(otherResolver) // as `dns` in daemon.json would: Stellar's server has another
	b.startDNS("nameserver " + hostResolver + "\n")
	b.startAgent("--init")
	b.awaitReady()
	b.cli("network", "create", "mesh", "--docker")
	b.cli("dns", "set", "printer", "192.0.2.77")
	b.cli("dns", "set", "*.home.example.test", "printer")
	for name, flag := range map[string]string{"bridged": "--network=mesh", "labelled": "--label=stellar.io/network=true"} {
		b.docker("run", "-d", "--name", name, flag, "-v", musl+":/bin/musl", "resolvers", "sleep", "infinity")
	}
	resolves := func(name, want string) {
		t.Helper()
		script := "musl $0=$1 | head -n 1; getent ahostsv4 $0 | grep -c \"^$1 *STREAM\""
		for _, container := range []string{"bridged", "labelled"} {
			b.eventually(container+" resolves "+name, func() error {
				if out, err := b.daemon.do("exec", container, "timeout", "2", "sh", "-c", script, name, want); out != "round\n1" {
					return errors.Join(err, fmt.Errorf("got %q", out))
				}
				return nil
			})
		}
	}
	bothWork := func() {
		t.Helper()
		resolves("printer", "192.0.2.77")
		resolves("print.home.example.test", "192.0.2.77") // The upstream resolvers have another address.
		resolves("www.test", otherResolver)
	}
	bothWork()
	b.dockerTakesPort53(bothWork)
	b.cacheKeepsOverride()
	b.checkAsksAsDocker()

	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	bothWork()
	b.signalDNS(syscall.SIGSTOP)
	resolves("frozen.test", otherResolver)
	b.signalDNS(syscall.SIGCONT)
	bothWork()
	b.killDNS()
	resolves("killed.test", otherResolver)
	b.startDNS("nameserver " + hostResolver + "\n")
	b.startAgent()
	bothWork()
}

// dockerTakesPort53 starts a resolver at port 53 of all addresses after Stellar's. TestNamesOfInternalNetwork has the other order.
func (b *node) dockerTakesPort53(namesWork func()) {
	b.docker("run", "-d", "--name", "filter", "-p", "53:53/udp", "-p", "53:53/tcp", "resolvers", "dnsmasq", "-dRh", "--user=", "--group=", "--host-record=lan.test,192.0.2.80")
	b.eventually("the filter answers", func() error {
		if out, err := b.outside.Output("busybox", "nslookup", "-type=a", "lan.test.", "192.0.2.1"); !strings.Contains(out, "192.0.2.80") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	namesWork()
	if out := b.checkOutput(); strings.Contains(out, "dns-unreachable") {
		b.t.Errorf("check beside the filter:\n%s", out)
	}
	b.docker("rm", "-f", "filter")
}

// cacheKeepsOverride asks a caching dnsmasq in a container for a private name's IPv4 address, after other types for which
// the upstream resolver answers NXDOMAIN.
func (b *node) cacheKeepsOverride() {
	const name, address = "print.private.example.", "192.0.2.77"
	b.cli("dns", "set", "*.private.example", address)
	for _, flag := range []string{"--network=mesh", "--label=stellar.io/network=true"} {
		b.docker("run", "-d", "--name", "cache", flag, "resolvers", "dnsmasq", "-dh", "--user=", "--group=", "--neg-ttl=1800",
			"--bind-interfaces", "--listen-address=127.0.0.1")
		ask := func(kind, name string) string {
			return b.docker("exec", "cache", "sh", "-c", "nslookup -type=$0 $1 127.0.0.1 2>&1 || true", kind, name)
		}
		attempt := 0
		b.eventually("the cache resolves the wildcard", func() error {
			attempt++ // The cache would keep an early failure for the same name.
			if out := ask("a", fmt.Sprint(attempt, name)); !strings.Contains(out, address) {
				return errors.New(out)
			}
			return nil
		})
		others := ask("mx", name) + ask("txt", name) + ask("srv", name)
		if out := ask("a", name); !strings.Contains(out, address) || strings.Contains(others, "NXDOMAIN") {
			b.t.Errorf("%s: the cache answers the other types with\n%s\nand then the address with\n%s", flag, others, out)
		}
		b.docker("rm", "-f", "cache")
	}
}

// checkAsksAsDocker breaks one container's names, and keeps another container from starting.
func (b *node) checkAsksAsDocker() {
	b.docker("run", "-d", "--name", "flushed", "--network", "mesh", testx.BusyboxName, "sleep", "infinity")
	b.gets("flushed", nil)
	b.host.Run(b.t, "nsenter", "--target", b.docker("inspect", "-f", "{{.State.Pid}}", "flushed"), "--net", "nft", "delete table ip stellar-dns")
	if _, err := b.daemon.do("run", "-d", "--name", "clashing", "-p", "9640:80", testx.BusyboxName, "sleep", "infinity"); !strings.Contains(fmt.Sprint(err), "address already in use") {
		b.t.Errorf("Docker publishes the agent's port: %v", err)
	}
	out := b.checkOutput()
	for text, want := range map[string]bool{"flushed resolves no names": true, "clashing does not start": true, "bridged resolves no names": false} {
		if strings.Contains(out, text) != want {
			b.t.Errorf("check says %q: %t\n%s", text, !want, out)
		}
	}
	b.docker("rm", "-f", "flushed", "clashing")
}
