//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// TestModeChange: a node changes its mode when no address is in use, and until then goes
// on as it is; there and back.
func TestModeChange(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{flags: []string{"--config", writeConfig(t, `cool-down = "2s"`)}, mode: config.ModeBridge})
	a := n.start("a")
	restart := func(mode string) {
		t.Helper()
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		n.mode = mode
		n.startAgent()
	}
	restart(config.ModeRouted)
	n.awaitStatus("mode ERR", "1 address in use", "node drain")
	if e := n.await("a", "attached"); e.Address != a.Address || e.Ready != "adopted" {
		t.Errorf("it was not left alone: %+v", e)
	}
	b := n.start("b")
	n.reaches("b", a.Address)
	n.reaches("a", b.Address)
	n.reaches("a", "172.16.0.1")
	n.cliSays("node inspect a", "bridge")
	for _, id := range []string{"a", "b"} {
		if err := n.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
	}
	n.awaitStatus("mode OK", "routed")
	n.cliSays("node inspect a", "routed")
	n.cliSays("ipam ls", "1022")
	if out, err := n.host.Output("ip", "link", "show", "stellar0"); err == nil {
		t.Errorf("the bridge is still there: %s", out)
	}
	// All 1,022 come before any a second time; the gateway's is one of them now.
	if e := n.start("c", "ip", "172.16.0.1"); e.Address != "172.16.0.1" {
		t.Errorf("address %s", e.Address)
	}
	n.reaches("c", "192.0.2.254")
	n.finds()

	restart(config.ModeBridge)
	n.awaitStatus("mode ERR", "1 address in use")
	n.reaches("c", "192.0.2.254")
	if err := n.containerd.Remove("default", "c"); err != nil {
		t.Fatal(err)
	}
	n.awaitStatus("mode OK", "bridge")
	n.runContainer(testx.Run{ID: "d", Labels: networked("ip", "172.16.0.1")})
	if e := n.await("d", "rejected"); !strings.Contains(e.Reason, "reserved") {
		t.Errorf("the gateway's address: %+v", e)
	}
	wantOnly(t, n.checkReport(), "endpoint", "default/d")
	if err := n.containerd.Remove("default", "d"); err != nil {
		t.Fatal(err)
	}
	e := n.start("e")
	n.reaches("e", "172.16.0.1")
	n.reaches("e", "192.0.2.254")
	if e.Address == "172.16.0.1" {
		t.Errorf("%+v", e)
	}
	n.finds()
	n.checked()
}
