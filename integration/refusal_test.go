package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// fingerprint is everything of a host that Stellar must not change for a
// container that it refuses. The kernel itself switches send_redirects off for all interfaces when
// it has a WireGuard device.
func (n *node) fingerprint() string {
	n.t.Helper()
	n.eventually("IPv6 addresses are settled", func() error {
		if out := n.host.Run(n.t, "ip", "-6", "address", "show", "tentative"); out != "" {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	return n.host.Run(n.t, "sh", "-c", "ip -br link; ip -br address; ip route show table all; nft list ruleset; sysctl -a 2>/dev/null | grep -E '^net\\.(ipv4|ipv6|bridge)\\.(conf|ip_forward)' | grep -v conf.all.send_redirects")
}

func TestImageBringsLabel(t *testing.T) {
	t.Parallel()
	img := testx.MustBusybox(t).WithLabels("docker.io/stellar/hostile:test", map[string]string{
		"stellar.io/network": "true", "stellar.io/ip": "172.16.0.99"})
	n := startNode(t, nodeOptions{images: []testx.Image{img}})
	n.runContainer(testx.Run{ID: "silent", Image: img.Name})
	if e := n.await("silent", "rejected"); !strings.Contains(e.Reason, "label comes from the image, use an annotation") {
		t.Errorf("%+v", e)
	}
	n.runContainer(testx.Run{ID: "asked", Image: img.Name, Annotations: map[string]string{"stellar.io/network": "true", "stellar.io/ip": "172.16.0.77"}})
	if e := n.await("asked", "attached"); e.Address != "172.16.0.77" || e.Source != "annotation" {
		t.Errorf("%+v", e)
	}
}

func TestHostNetwork(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	before := n.fingerprint()
	n.runContainer(testx.Run{ID: "spec", Labels: networked(), HostNet: true})
	n.runContainer(testx.Run{ID: "path", Labels: networked(), NetNSPath: n.host.Path})
	for _, id := range []string{"spec", "path"} {
		if e := n.await(id, "rejected"); !strings.Contains(e.Reason, "host network") || e.Address != "" {
			t.Errorf("%s: %+v", id, e)
		}
	}
	if after := n.fingerprint(); after != before {
		t.Errorf("the host changed:\n%s\nbefore:\n%s", after, before)
	}
}

func TestAgentRefusals(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	refused := func(what, want string, args ...string) {
		t.Helper()
		out, err := exec.Command(binary, args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, %q; want %q", what, err, out, want)
		}
	}
	second := n.args()
	refused("second agent", fmt.Sprintf("%d", n.agent.Process.Pid), second...)

	foreign := filepath.Join(n.dir, "foreign")
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(foreign, "mail"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("foreign directory", "foreign", "agent", "--data-dir", foreign, "--run-dir", filepath.Join(n.dir, "run2"))
	refused("directory that cannot be made", "/proc/stellar", "agent", "--data-dir", "/proc/stellar", "--run-dir", filepath.Join(n.dir, "run2"))

	file := filepath.Join(n.dir, "config.toml")
	if err := os.WriteFile(file, []byte("node-name = \"a\"\ncolour = \"red\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	refused("unknown key", "config.toml:2", "agent", "config", "validate", file)
	refused("unknown key at start", "config.toml:2", "agent", "--config", file)
}
