//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestNetworkOfNerdctl: a network of Stellar's is one of nerdctl's, and apart from the others.
func TestNetworkOfNerdctl(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, upstreamPlugins)
	b.cli("network", "create", "staging", "--subnet", "10.99.0.0/16", "--subnet-prefix", "24")
	b.stellar("cni", "install", "--network", "staging")
	b.start("plain")
	run := func(args ...string) string {
		return b.must(append([]string{"run", "--rm", "--pull=never", "--net", "staging", testx.BusyboxName, "/bin/busybox"}, args...)...)
	}
	if out := run("ip", "address", "show", "eth0"); !strings.Contains(out, " 10.99.0.") {
		t.Errorf("the container is not in the network:\n%s", out)
	}
	if out := run("sh", "-c", "busybox ping -c 2 -W 1 "+b.endpoints()["plain"].Address+" || echo apart"); !strings.Contains(out, "apart") {
		t.Errorf("it reaches the first network:\n%s", out)
	}
}
