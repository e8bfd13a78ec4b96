package integration

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
)

// setEncrypt sets encrypt and returns all that the command prints.
func (n *node) setEncrypt(value string) string {
	n.t.Helper()
	out, err := exec.Command(binary, "-a", "unix://"+filepath.Join(n.dir, "run", "stellar.sock"), "cluster", "set", "encrypt="+value).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// trustSwitch replaces encrypt=auto by encrypt=remote, as the owner of a LAN with public addresses does.
func (n *node) trustSwitch() {
	n.t.Helper()
	err := n.withLeader(func() error {
		return n.ask(func(ctx context.Context, c *client.Client) error {
			settings, err := c.Settings(ctx)
			isDefault := slices.ContainsFunc(settings, func(s api.Setting) bool { return s.Key == ipam.SettingEncrypt && s.Value == ipam.EncryptAuto })
			if isDefault {
				_, err = c.ChangeSetting(ctx, api.Setting{Key: ipam.SettingEncrypt, Value: ipam.EncryptRemote})
			}
			return err
		})
	})
	if err != nil {
		n.t.Fatalf("set encrypt=remote: %v\n%s", err, n.tail())
	}
}

// dropsPlainFrom waits until the node drops, or accepts, plain packets from a subnet.
func (n *node) dropsPlainFrom(subnet string, want bool) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%s drops plain packets from %s: %t", n.name, subnet, want), func() error {
		if out, _ := n.host.Output("nft", "list", "set", "ip", "stellar", "tunnel-only"); strings.Contains(out, subnet) != want {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

// TestEncryptFailsClosed: with the UDP port closed, encrypt=always warns, cuts the pair off and
// says so, also after a reboot without a leader. Going back loses nothing to a stopped agent.
func TestEncryptFailsClosed(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	const subnetA, subnetB = "172.16.0.0/22", "172.16.4.0/22"
	b.host.Run(t, "nft", "add table inet fw; add chain inet fw in { type filter hook input priority 0; }; add rule inet fw in udp dport 9640 drop")
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	ea, eb := a.start("ca"), b.start("cb")
	a.takes("direct", b)
	a.firstReply("ca", eb.Address)
	noPlain := func(when string, from *node, id, to string) {
		t.Helper()
		lan.Outside.Run(t, "nft", "add table bridge capture; add chain bridge capture f { type filter hook prerouting priority 0; }; add rule bridge capture f ip daddr "+to+" counter")
		_, err := from.exec(id, "ping", "-c", "1", "-W", "1", to)
		if out := lan.Outside.Run(t, "nft", "list", "table", "bridge", "capture"); err == nil || !strings.Contains(out, "packets 0 ") {
			t.Errorf("%s: ping: %v\n%s", when, err, out)
		}
		lan.Outside.Run(t, "nft", "delete table bridge capture")
	}

	if out := a.setEncrypt("always"); !strings.Contains(out, "containers on a and b will not reach each other") {
		t.Errorf("no warning:\n%s", out)
	}
	for _, n := range []*node{a, b} {
		n.awaitStatus("ERR", "does not answer through the tunnel")
	}
	a.takes("tunnel", b)
	a.dropsPlainFrom(subnetB, true)
	noPlain("the port closed", a, "ca", eb.Address)
	if out, _ := a.run("check"); !strings.Contains(out, "udp-filtered") {
		t.Errorf("check:\n%s", out)
	}

	// What a reboot leaves, and then a route that is not the agent's.
	_, _ = a.stopAgent(syscall.SIGKILL), b.stopAgent(syscall.SIGKILL)
	b.host.Run(t, "ip", "route", "del", subnetA)
	b.host.Run(t, "nft", "delete table ip stellar")
	b.host.Run(t, "ip", "route", "add", subnetA, "via", "192.0.2.1")
	b.startAgent()
	b.awaitStatus("ERR", "does not answer through the tunnel") // It still knows the other node.
	b.dropsPlainFrom(subnetA, true)
	noPlain("without a leader", b, "cb", ea.Address)
	b.host.Run(t, "ip", "route", "del", subnetA, "proto", "boot")

	b.host.Run(t, "nft", "delete table inet fw")
	a.returns()
	a.firstReply("ca", eb.Address)
	a.awaitStatus("encryption OK")

	_ = b.stopAgent(syscall.SIGKILL)
	a.setEncrypt("remote")
	a.dropsPlainFrom(subnetB, false)
	a.takes("tunnel", b)
	a.reaches("ca", eb.Address)
	b.returns()
	a.takes("direct", b)
	b.takes("direct", a)
	a.reaches("ca", eb.Address)
}
