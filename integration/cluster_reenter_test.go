//go:build release

package integration

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl"
)

// TestLeaveAndJoinAnother: nothing of the first cluster stays on the host. The machine may take another
// name only once it has left.
func TestLeaveAndJoinAnother(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	first, second := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	m := in.newNode(nodeOptions{}).atPublic(3)
	first.startAgent()
	first.cli("cluster", "init", "--network", "10.77.0.0/16")
	first.cli("network", "create", "oldnet")
	old := first.serve("oldweb", "hostname", "oldweb")
	second.startAgent("--init")
	second.awaitReady()
	m.startAgent()
	m.joinAt(first, "192.0.2.1")
	m.start("mine")
	m.awaitPacket("mine", old.Address)
	m.asker("mine").becomes("oldweb.default.stellar.internal", old.Address)
	cluster := strings.Fields(first.cli("status"))[3]
	rename := []string{"agent", "config", "set", "node-name", "nas", "--config", writeConfig(t, `data-dir = "`+filepath.Join(m.dir, "data")+`"`)}
	m.refuses(7, "cannot be renamed", rename...)
	m.cli("cluster", "leave", "-y", "--force")
	m.cli(rename...)
	if err := m.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.startAgent("--node-name", "nas")

	token := writeConfig(t, second.token())
	m.refuses(7, "still has that cluster's state (hint: delete that state with `stellar agent reset`", "cluster", "join", "192.0.2.2", "--token-file", token)
	if err := m.containerd.KillTask("default", "mine"); err != nil {
		t.Fatal(err)
	}
	m.eventually("the machine joins the second cluster", func() error {
		_, err := m.run("cluster", "join", "192.0.2.2", "--token-file", token)
		return err
	})
	m.awaitReady()
	second.cli("node", "inspect", "nas")
	web := second.serve("web", "hostname", "web")
	m.start("other")
	m.awaitPacket("other", web.Address)
	resolver := m.asker("other")
	resolver.becomes("web.default.stellar.internal", web.Address)
	resolver.becomes("oldweb.default.stellar.internal")

	left := m.host.Run(t, "sh", "-c", `ip address; ip route show table all; ip rule; ip neighbour show nud permanent; nft list ruleset
		find "$0/data" "$0/run" -type f -exec grep -aH '' {} +`, m.dir) + strings.Join(m.tunnelEndpoints(), "\n")
	for line := range strings.Lines(left) {
		for _, trace := range []string{"10.77.", "192.0.2.1:", "oldnet", "oldweb", cluster} {
			if strings.Contains(line, trace) {
				t.Errorf("%s is left in %.200q", trace, line)
			}
		}
	}
}

// tunnelEndpoints returns the endpoint and the allowed addresses of each WireGuard peer.
func (m *node) tunnelEndpoints() (out []string) {
	m.t.Helper()
	err := m.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer wg.Close()
		device, err := wg.Device(m.wgName)
		if err != nil {
			return err
		}
		for _, p := range device.Peers {
			out = append(out, p.Endpoint.String())
			for _, allowed := range p.AllowedIPs {
				out = append(out, allowed.String())
			}
		}
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}
