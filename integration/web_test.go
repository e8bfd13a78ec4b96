package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const webConfig = "[web]\nlisten = \"127.0.0.1:9643\""

// TestWebPageIsOfThisMachine: no container reaches it, by no address of the host, and
// nobody else reads its token.
func TestWebPageIsOfThisMachine(t *testing.T) {
	t.Parallel()
	file := writeConfig(t, webConfig)
	n := startNode(t, nodeOptions{flags: []string{"--config", file}})
	n.start("web")
	info, err := os.Stat(filepath.Join(n.dir, "data", "web-token"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the token's file has mode %v: %v", info.Mode(), err)
	}
	// kube-proxy does that: loopback addresses can then be reached from the bridge.
	n.host.Run(t, "sysctl", "-q", "net.ipv4.conf.all.route_localnet=1")
	addresses := strings.Fields(n.host.Run(t, "hostname", "-I"))
	if len(addresses) < 2 {
		t.Fatalf("the host has only %q", addresses)
	}
	for _, a := range addresses {
		if out, err := n.exec("web", "wget", "-q", "-T", "3", "-O", "-", "http://"+a+":9643/"); err == nil {
			t.Errorf("a container reaches the page at %s:\n%s", a, out)
		}
	}
	listening := n.host.Run(t, "ss", "-Htln", "sport", "=", "9643")
	if strings.Count(listening, "127.0.0.1:9643") != 1 || len(strings.Split(strings.TrimSpace(listening), "\n")) != 1 {
		t.Errorf("it listens on\n%s", listening)
	}
}
