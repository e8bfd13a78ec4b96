//go:build release

package integration

import (
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/config"
)

func TestNamesAfterDetachRouted(t *testing.T) {
	t.Parallel()
	namesAfterDetach(t, config.ModeRouted)
}

// TestNamesAfterDetachDocker: without a network of Docker's, on its default bridge, and on a
// user-defined network, where resolv.conf has no network's domain.
func TestNamesAfterDetachDocker(t *testing.T) {
	t.Parallel()
	b := newEngineBed(t, "docker")
	newDockerd(t).start(b.node)
	b.flags = []string{"--config", writeConfig(t, "[containerd]\nignore-namespaces = []\n")}
	form([]*node{b.node})
	b.importImage()
	b.engine("network", "create", "inner")
	m := newMovingBed(b.node)
	for _, network := range []string{"front", "back"} {
		b.cli("network", "set", network, "--allow-namespace", "default,moby")
	}
	for name, network := range map[string]string{"lone": "none", "beside": "bridge", "app": "inner"} {
		id := b.serve(name, "--annotation", "stellar.io/network=front,back", "--network", network, "--read-only")
		b.await("moby/"+id, "attached")
		pid, err := strconv.Atoi(b.engine("inspect", "-f", "{{.State.Pid}}", name))
		if err != nil {
			t.Fatal(err)
		}
		m.pids[name] = pid
		b.eventually(name+" resolves db in front", func() error { return m.resolvesIn("front", name) })
		b.cli("--yes", "endpoint", "detach", name, "--network", "front")
		if name != "app" {
			m.isIn("back", name)
		}
		b.eventually(name+" resolves db in back", func() error { return m.resolvesIn("back", name) })
		b.cli("--yes", "endpoint", "detach", name)
		if hosts := m.file(name, "hosts"); strings.Contains(hosts, "stellar.internal") {
			t.Errorf("hosts of %s after the last detach:\n%s", name, hosts)
		}
		if network != "none" {
			b.calls(name, "nas.office.test", "nas")
		}
		b.engine("rm", "-f", name)
	}
}
