//go:build release

package integration

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/testx/broken"
)

// TestFirewallRecipes: a server in bridge mode behind each firewall of docs/firewalls.md, with the real
// program, and a machine at home. In `default` and in a named network, containers resolve names, get out,
// and reach each other through the tunnel.
// Each firewall is loaded from its files first, and must admit an address that it has never seen to the agent's port.
func TestFirewallRecipes(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{mode: "bridge"}).atPublic(10)
	home := in.newNode(nodeOptions{mode: "routed"}).atSite(in.newSite(20), 2)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.10")
	server.cli("network", "create", "front")
	addresses := map[string]string{}
	for _, network := range []string{"default", "front"} {
		for _, id := range []string{"near-" + network, "next-" + network} {
			addresses[id] = server.serve(id, "network", network).Address
		}
		addresses["far-"+network] = home.serve("far-"+network, "network", network).Address
	}
	f := server.installFirewalls(firewalld2)

	var other net.Listener // a service of the host
	if err := server.host.Do(func() (err error) { other, err = net.Listen("tcp4", ":2222"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Close() })
	go func() {
		for c, err := other.Accept(); err == nil; c, err = other.Accept() {
			_ = c.Close() // the client then exits with 0
		}
	}()
	if out, err := server.exec("near-default", "timeout", "5", "nc", "172.16.0.1", "2222"); err != nil {
		t.Fatalf("without a firewall: %v: %s", err, out)
	}

	works := func() (err error) {
		for _, network := range []string{"default", "front"} {
			near, far := "near-"+network, "far-"+network
			err = errors.Join(err, server.lookUp(near, far+"."+network, addresses[far]),
				server.connects(near, addresses[far]), server.connects(near, addresses["next-"+network]), server.connects(near, "192.0.2.254"), home.connects(far, addresses[near]))
		}
		return err
	}
	verify := func(firewall string) {
		t.Helper()
		server.host.Run(t, "sh", "-c", "conntrack -F; true")
		server.eventually(firewall+": containers work", works)
		if _, err := server.exec("near-default", "timeout", "1", "nc", "172.16.0.1", "2222"); err == nil {
			t.Errorf("%s lets containers reach other ports of the host", firewall)
		}
		server.eventually(firewall+": a new address reaches the agent", func() error {
			return in.lan.Outside.Do(func() error {
				return fetchByAddress(broken.Probe{Port: nodeToNodePort}, netip.MustParseAddr("192.0.2.10"), openWithin)
			})
		})
		server.eventually(firewall+": check finds nothing", func() error { return clean(server.checkReport("--all-nodes")) })
	}
	reset := func() { f.sh("nft flush ruleset") }
	const prefix = "fd12:3456:789a::/96"

	f.sh("ufw allow 9640; ufw --force enable")
	verify("ufw with one port")
	f.sh("ufw delete allow 9640; ufw default reject incoming; ufw default reject routed\n" + server.recipe("ufw", prefix) + "ufw reload")
	verify("ufw that rejects")
	reset()

	f.sh(rejectByLastRule + server.recipe("iptables", prefix))
	verify("iptables")
	reset()

	nftables := server.recipe("nftables", prefix)
	f.sh("nft -f " + writeConfig(t, nftables) + "; nft -f " + writeConfig(t, nftables))
	verify("nftables")
	reset()

	defer f.startFirewalld()()
	f.sh(server.recipe("firewalld", prefix))
	verify("firewalld")
}
