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
		{"both", []string{upstreamPlugins, debianPlugins}},
		{"none", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := startNerdctlNode(t, tt.folders...)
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
				if _, err := b.within("cp", "-a", pkg+"/.", debianPlugins); err != nil {
					t.Fatal(err)
				}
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
			if out, err := b.within("find", "/opt", "/usr/lib", "-path", "*cni*stellar*", "-o", "-path", "/opt*", "-type", "l"); err != nil || out != "" {
				t.Errorf("left by uninstall: %s %v", out, err)
			}
			b.must("rm", "-f", tt.name)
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
	b.must("compose", "-f", file, "-p", project, "up", "-d")
	if out := b.must("compose", "-f", file, "-p", project, "ps"); strings.Count(out, "running") != 2 {
		b.t.Errorf("compose: %s", out)
	}
	b.must("compose", "-f", file, "-p", project, "down")
}

// TestNerdctlTwoNetworks: ours and nerdctl's own, in both orders: one default route, the
// other's, and a way to our network.
func TestNerdctlTwoNetworks(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, debianPlugins)
	b.stellar("cni", "install")
	neighbour := b.start("neighbour")
	for i := range 4 {
		nets := []string{"--net", "stellar", "--net", "bridge"}
		if i%2 == 1 {
			nets = []string{"--net", "bridge", "--net", "stellar"}
		}
		name := fmt.Sprintf("two%d", i)
		b.must(append([]string{"run", "-d", "--pull=never", "--name", name, "--cap-add", "NET_RAW"}, append(nets, testx.BusyboxName, "/bin/sleep", "infinity")...)...)
		out := b.must("exec", name, "/bin/busybox", "ip", "route")
		if strings.Count(out, "default") != 1 || !strings.Contains(out, "172.16.0.0/12 via") && !strings.Contains(out, "default via 172.16.0.1") {
			t.Errorf("%v: %s\n%s", nets, out, b.must("exec", name, "/bin/busybox", "ip", "address"))
		}
		if out, err := b.do("exec", name, "/bin/busybox", "ping", "-c", "3", "-W", "3", neighbour.Address); err != nil {
			t.Errorf("%v: does not reach our network: %v %s", nets, err, out)
		}
		b.must("rm", "-f", name)
	}
}
