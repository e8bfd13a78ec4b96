//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"

	"stellar.io/stellar/internal/base/chans"
)

// cloneOf gives the machine the name and the data directory of a machine that is switched off.
func (m *node) cloneOf(original *node) {
	m.t.Helper()
	m.name = original.name
	m.host.Run(m.t, "cp", "-a", filepath.Join(original.dir, "data"), filepath.Join(m.dir, "data"))
}

func (m *node) tunnelPeers() (count int) {
	m.t.Helper()
	err := m.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer func() { _ = wg.Close() }()
		device, err := wg.Device(m.wgName)
		if err == nil {
			count = len(device.Peers)
		}
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return count
}

// TestCloneBootsFirst: a clone boots in another home, and then its original. Neither can be dialled, so only the server
// sees both. The original is fenced until the operator decides for it.
func TestCloneBootsFirst(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	original := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	clone := in.newNode(nodeOptions{}).atSite(in.newSite(20), 13)
	server.startAgent("--init")
	server.awaitReady()
	original.startAgent()
	original.joinAt(server, "192.0.2.1")
	server.serve("web")
	original.powerOff()
	clone.cloneOf(original)
	clone.startAgent()
	clone.awaitReady()
	app := clone.serve("app")
	server.awaitPacket("web", app.Address)

	original.wire()
	original.stopWG = original.host.WireGuard(t, original.wgName)
	original.launch()
	if log := original.awaitFence(); !strings.Contains(log, ".13:9640") || !strings.Contains(log, ".12:9640") {
		t.Errorf("the message lacks an address:\n%s", log)
	}
	if peers := original.tunnelPeers(); peers > 0 {
		t.Errorf("the fenced machine has %d WireGuard peers", peers)
	}
	server.awaitPacket("web", app.Address)
	server.leased(clone.serve("second"))
	server.eventuallyAfter(30*time.Second, "the cluster has the clone's leases and address", func() error {
		if _, err := server.run("ipam", "check"); err != nil {
			return err
		}
		if out := server.cli("node", "ls"); !strings.Contains(out, ".13:9640") {
			return errorText(out)
		}
		return nil
	})

	clone.powerOff()
	if err := os.Truncate(original.log, 0); err != nil {
		t.Fatal(err)
	}
	original.launch()
	original.awaitFence()
	original.host.Run(t, binary, "agent", "same-machine", "--yes", "--data-dir", filepath.Join(original.dir, "data"))
	original.startAgent()
	original.awaitReady()
	server.awaitPacket("web", original.serve("db").Address)
}

// TestReinstalledMachineStaysDead: a fresh installation at a member's address answers at the agent's port, but revives
// none of the member's names. A stopped agent leaves them in DNS, also behind a firewall.
func TestReinstalledMachineStaysDead(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	site := in.newSite(10)
	a, b := in.newNode(nodeOptions{}).atSite(site, 11), in.newNode(nodeOptions{}).atSite(site, 12)
	b.host.Run(t, "nft", `table inet host { chain input { type filter hook input priority 0; policy drop;
		ct state established,related accept; iifname lo accept; meta l4proto { tcp, udp } th dport { 53, 9640 } accept; }; }`)
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, site.prefix+".11")
	here, there := a.serve("web-a", "service", "web").Address, b.serve("web-b", "service", "web").Address
	client := a.asker("web-a")
	client.becomes("web"+inDefault, here, there)
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	a.sees(b, "lost direct alive")

	b.powerOff()
	client.becomes("web"+inDefault, here)
	if _, err := a.run("ps", "-A"); !strings.Contains(fmt.Sprint(err), "cannot list the containers of b (its agent does not answer)") {
		t.Errorf("ps -A: %v", err)
	}
	b.wipe()
	b.wire()
	b.startAgent()
	stop := client.always("web"+inDefault, here)
	chans.Sleep(t.Context(), 5*time.Second) // A dead machine is probed every 1.5 s.
	stop()
	a.sees(b, "lost direct dead")
}
