//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"testing"
)

// podmanConf keeps podman within the node's private folders, and within the limits of a test machine.
const podmanConf = `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
runtime = "runc"
[network]
network_backend = "cni"
`

// TestPodman follows docs/containers.md with Debian's podman.
func TestPodman(t *testing.T) {
	t.Parallel()
	b := newPackagedEngine(t, "podman")
	if err := cniPlugins(); err != nil {
		t.Fatal(err)
	}
	// The agent opens podman's namespaces by their paths in /run, which is private to the node.
	b.build = filepath.Join(t.TempDir(), "agent")
	script := fmt.Sprintf("#!/bin/sh\nexec nsenter --target %d --mount --root --wd -- '%s' \"$@\"\n", b.containerd.PID(), binary)
	b.sh("sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, b.build, script)
	form([]*node{b.node, b.peer})
	b.sh("sh", "-c", `printf %s "$0" >/etc/containers/containers.conf`, podmanConf)
	b.importImage()
	t.Cleanup(func() {
		if _, err := b.within(b.client, "rm", "--all", "--force", "--time", "0"); err != nil {
			t.Logf("clean up: %v", err)
		}
	})
	serveByCtr(b.peer, "db", networked())
	b.stellar("cni", "install")
	cgroup := "--cgroup-parent=" + filepath.Join(b.containerd.Cgroup(), "podman")

	id := b.serve("shop_web_1", cgroup, "--network", "stellar", "--network-alias", "web", "--network-alias", "www", "-p", "8001:80")
	holds := func() {
		t.Helper()
		b.calls("shop_web_1", "db", "db")
		b.calls("shop_web_1", "db.default", "db")
		b.calls("shop_web_1", "nas.office.test", "nas")
		b.calledAs("db", "shop_web_1", "shop_web_1", "web", "www", id[:12])
		b.published("8001", "shop_web_1")
	}
	holds()
	b.engine("restart", "--time", "0", "shop_web_1")
	holds()
	b.restartAgent()
	holds()

	b.cli("network", "create", "staging")
	serveByCtr(b.peer, "staged", map[string]string{"stellar.io/network": "staging"})
	b.stellar("cni", "install", "--name", "staging", "--network", "staging")
	b.serve("guest", cgroup, "--network", "staging")
	b.calls("guest", "staged", "staged")
	b.calledAs("staged", "guest", "guest")

	b.engine("rm", "--all", "--force", "--time", "0")
	b.unknown("web")
	b.eventually("podman's containers have left", func() error {
		if left := b.endpoints(); len(left) > 0 {
			return fmt.Errorf("%+v", left)
		}
		return nil
	})
	b.checked()
}
