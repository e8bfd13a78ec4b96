//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// TestNerdctl: wherever the reference plugins are, nerdctl's own networks work before
// `stellar cni install`, after it, and after uninstall; ours works in between.
func TestNerdctl(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		folders []string
	}{
		{"debian", []string{debianPlugins}},
		{"upstream", []string{upstreamPlugins}},

		{"none", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := startNerdctlNode(t, nodeOptions{prepareFolders: func(dir string) {
				if err := placePlugins(dir, tt.folders); err != nil {
					t.Fatal(err)
				}
			}})
			if len(tt.folders) > 0 {
				b.keep(tt.name)
			}
			b.stellar("cni", "install")
			if len(tt.folders) == 0 {
				if s, err := b.firstSight("--net", "none"); err != nil || len(s.Default) > 0 {
					t.Errorf("--net none: %+v %v", s, err)
				}
				// Who has read the warning installs the distribution's package.
				pkg := t.TempDir()
				if err := os.CopyFS(pkg, os.DirFS(debianPlugins)); err != nil {
					t.Fatal(err)
				}
				b.mustRunProgram("cp", "-a", pkg+"/.", debianPlugins)
				b.keep(tt.name)
			}
			b.networks("installed")
			b.comesBack("installed", tt.name)
			if tt.name == "debian" {
				b.composes(tt.name)
			}
			b.stellar("cni", "uninstall", "-y")
			b.networks("uninstalled")
			b.comesBack("uninstalled", tt.name)
			b.stellar("cni", "install", "--name", "second")
			b.stellar("cni", "uninstall", "-y", "--all") // what a purge does
			if _, err := b.firstSight(); err != nil {
				t.Errorf("purged: %v", err)
			}
			if out := b.mustRunProgram("find", "/opt", "/usr/lib", "-path", "*cni*stellar*", "-o", "-path", "/opt*", "-type", "l"); out != "" {
				t.Errorf("left by uninstall: %s", out)
			}
			b.nerd("rm", "-f", tt.name)
		})
	}
}

// networks starts a container on nerdctl's network, and one on ours if it is there.
func (b *node) networks(when string) {
	b.t.Helper()
	if s, err := b.firstSight(); err != nil || !strings.HasPrefix(s.address("eth0").String(), "10.4.0.") {
		b.t.Errorf("%s: nerdctl's own network: %+v %v", when, s, err)
	}
	s, err := b.firstSight("--net", "stellar")
	if when == "uninstalled" {
		if err == nil || !strings.Contains(err.Error(), "stellar") {
			b.t.Errorf("%s: --net stellar: %+v %v", when, s, err)
		}
		return
	}
	if err != nil || !strings.HasPrefix(s.address("eth0").String(), "172.16.") {
		b.t.Errorf("%s: --net stellar: %+v %v", when, s, err)
	}
}

// composes starts and ends a project with a network of its own and a service on ours.
func (b *node) composes(project string) {
	b.t.Helper()
	file := filepath.Join(b.folders, "compose.yaml")
	const text = `
services:
  own: {image: "docker.io/stellar/busybox:test", pull_policy: never, command: /bin/sleep infinity, stop_grace_period: 0s}
  ours: {image: "docker.io/stellar/busybox:test", pull_policy: never, command: /bin/sleep infinity, stop_grace_period: 0s, networks: [stellar]}
networks:
  stellar: {external: true}
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		b.t.Fatal(err)
	}
	b.nerd("compose", "-f", file, "-p", project, "up", "-d")
	if out := b.nerd("compose", "-f", file, "-p", project, "ps"); strings.Count(out, "running") != 2 {
		b.t.Errorf("compose: %s", out)
	}
	b.nerd("compose", "-f", file, "-p", project, "down")
}

// TestNerdctlTwoNetworks: ours and nerdctl's own, in both orders: one default route, the
// other's, and a way to our network.
func TestNerdctlTwoNetworks(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, nodeOptions{})
	b.stellar("cni", "install")
	neighbour := b.start("neighbour")
	for i := range 2 {
		nets := []string{"--net", "stellar", "--net", "bridge"}
		if i%2 == 1 {
			nets = []string{"--net", "bridge", "--net", "stellar"}
		}
		name := fmt.Sprintf("two%d", i)
		b.nerd(append([]string{"run", "-d", "--pull=never", "--name", name, "--cap-add", "NET_RAW"}, append(nets, testx.BusyboxName, "/bin/sleep", "infinity")...)...)
		out := b.nerd("exec", name, "/bin/busybox", "ip", "route")
		if strings.Count(out, "default") != 1 || !strings.Contains(out, "172.16.0.0/12 via") && !strings.Contains(out, "default via 172.16.0.1") {
			t.Errorf("%v: %s\n%s", nets, out, b.nerd("exec", name, "/bin/busybox", "ip", "address"))
		}
		b.nerd("exec", name, "/bin/busybox", "ping", "-c", "3", "-i", "0.1", "-W", pingWait, neighbour.Address)
		b.nerd("rm", "-f", name)
	}
}

// upstreamPlugins is where the reference CNI plugins' own archive is installed.
const upstreamPlugins = "/opt/cni/bin"

// placePlugins prepares dir for ownFolders. It writes only below dir: the distribution's
// plugins are hidden by a whiteout in the overlay's upper layer.
func placePlugins(dir string, folders []string) error {
	if slices.Contains(folders, upstreamPlugins) {
		if err := os.CopyFS(filepath.Join(dir, upstreamPlugins), os.DirFS(debianPlugins)); err != nil {
			return err
		}
	}
	if slices.Contains(folders, debianPlugins) {
		return nil
	}
	whiteout := filepath.Join(dir, debianPlugins)
	if err := os.MkdirAll(filepath.Dir(whiteout), 0o755); err != nil {
		return err
	}
	return unix.Mknod(whiteout, unix.S_IFCHR, 0)
}

// firstSight runs a container to its end and returns the network that its program saw at its
// first instruction.
func (b *node) firstSight(flags ...string) (sight, error) {
	r := b.runProgram(b.nerdctl, slices.Concat([]string{"run", "--rm", "--pull=never"}, flags, []string{testx.ProbeName, "/bin/probe", "now"})...)
	if r.code != 0 {
		return sight{}, errors.New(r.String())
	}
	return readSight(b.t, r.stdout), nil
}

// keep starts a container that shall run always.
func (b *node) keep(name string, flags ...string) {
	b.t.Helper()
	b.nerd(append(append([]string{"run", "-d", "--pull=never", "--restart=always", "--name", name}, flags...), testx.BusyboxName, "/bin/sleep", "infinity")...)
}

// comesBack restarts the container, kills it, and waits until it runs again.
func (b *node) comesBack(when, name string) {
	b.t.Helper()
	b.nerd("restart", "-t", "0", name)
	old := b.nerdctlPID(name)
	if old == 0 {
		b.t.Errorf("%s: %s does not run after its restart", when, name)
		return
	}
	b.mustRunProgram("kill", "-9", strconv.Itoa(old))
	b.eventually(when+": "+name+", which shall run always, runs again", func() error {
		if pid := b.nerdctlPID(name); pid == 0 || pid == old {
			return errors.New("not yet")
		}
		return nil
	})
}

// TestTakeReplicaOut types the commands of examples/replicas/README.md, for a replica of ctr and for one of nerdctl.
func TestTakeReplicaOut(t *testing.T) {
	t.Parallel()
	n := startNerdctlNode(t, nodeOptions{})
	n.start("client")
	client := n.asker("client")
	const network, service = "stellar.io/network=true", "stellar.io/service=web"
	if _, err := n.containerd.Ctr("run", "-d", "--null-io", "--label", network, "--label", service, testx.BusyboxName, "web-1", "/bin/sleep", "infinity"); err != nil {
		t.Fatal(err)
	}
	n.nerd("run", "-d", "--pull=never", "--name", "web-2", "--net", "none", "-l", network, "-l", service, testx.BusyboxName, "/bin/sleep", "infinity")
	id := strings.TrimSpace(n.nerd("inspect", "-f", "{{.ID}}", "web-2"))
	ofNerdctl, staying := n.await(id, "attached").Address, n.start("web-3", "service", "web").Address
	all := slices.Sorted(slices.Values([]string{n.await("web-1", "attached").Address, ofNerdctl, staying}))
	client.becomes("web", all...)

	commands := `sudo() { CONTAINERD_ADDRESS=` + n.containerd.Address + ` "$@"; }; ` + exampleOf(t, "ctr containers label")
	n.mustRunProgram("sh", "-ec", commands)
	client.becomes("web", staying)
	client.becomes("web-2", ofNerdctl)
	n.mustRunProgram("sh", "-ec", strings.ReplaceAll(commands, "=tcp:1", "="))
	client.becomes("web", all...)
}
