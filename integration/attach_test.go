package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestAttach is the main job, on both containerds: address, interface, way out.
func TestAttach(t *testing.T) {
	t.Parallel()
	for _, version := range testx.Versions() {
		t.Run("containerd"+string(version), func(t *testing.T) {
			t.Parallel()
			n := startNode(t, nodeOptions{version: version})
			a, b := n.start("a"), n.start("b")
			if a.Address != "172.16.0.2" || b.Address != "172.16.0.3" {
				t.Errorf("addresses %s and %s, want the first two of the subnet", a.Address, b.Address)
			}
			if a.Ifname != "eth0" || a.Source != "label" || !strings.HasPrefix(a.HostIfname, "veth") {
				t.Errorf("endpoint %+v", a)
			}
			n.reaches("a", "172.16.0.1")
			n.reaches("a", b.Address)
			n.reaches("b", a.Address)
			n.reaches("a", "192.0.2.254")
			if out, err := n.exec("a", "sh", "-c", "busybox hostname -i"); err != nil || strings.TrimSpace(out) != a.Address {
				t.Errorf("the container's own host name resolves to %q (%v), want %s", out, err, a.Address)
			}
			if out := n.cli("endpoint", "ls", "-o", "json"); !strings.Contains(out, `"EndpointList"`) || !strings.Contains(out, a.HostIfname) {
				t.Errorf("endpoint ls:\n%s", out)
			}
			if out := n.cli("ipam", "ls"); !strings.Contains(out, "172.16.0.0/22") {
				t.Errorf("ipam ls:\n%s", out)
			}
			if err := n.containerd.Remove("default", "a"); err != nil {
				t.Fatal(err)
			}
			n.await("a", "")
			if out := n.cli("ipam", "show", a.Address); !strings.Contains(out, "cooling") {
				t.Errorf("released address:\n%s", out)
			}
			if c := n.start("c"); c.Address != "172.16.0.4" {
				t.Errorf("address %s given although others are fresher, want 172.16.0.4", c.Address)
			}
		})
	}
}

// callerIn is the address in what the probe's server answers, HOST:PORT.
func callerIn(answer string) string {
	if rest, ipv6 := strings.CutPrefix(strings.TrimSpace(answer), "["); ipv6 {
		host, _, _ := strings.Cut(rest, "]")
		return host
	}
	host, _, _ := strings.Cut(strings.TrimSpace(answer), ":")
	return host
}
