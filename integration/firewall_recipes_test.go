package integration

import (
	"errors"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/broken"
)

// TestFirewallRecipes: a server in bridge mode behind each firewall of docs/firewalls.md, with the real
// program, and a machine at home. In `default` and in a named network, containers resolve names, get out,
// and reach each other through the tunnel. Without the recipes, the fixes that check prints are enough.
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
	// typeFixes types the fixes of check. Then reload loads the firewall from its files, with the lines of the fixes' caveats.
	typeFixes := func(firewall string, reload func([]broken.Edit)) {
		t.Helper()
		f.sh("conntrack -F 2>/dev/null || true")
		r := server.checkReport()
		var edits []broken.Edit
		for _, code := range []string{"forward-drop", "dns-unreachable"} {
			i := slices.IndexFunc(r.Items, func(f api.CheckFinding) bool { return f.Code == code })
			if i < 0 {
				t.Fatalf("%s: no %s in %+v", firewall, code, r.Items)
			}
			t.Logf("%s: %s\n%s", firewall, r.Items[i].Message, r.Items[i].Mend)
			f.sh(r.Items[i].Mend)
			edits = append(edits, broken.ParseKeep(r.Items[i].Caveat.Keep)...)
		}
		reload(edits)
		verify(firewall + " with the fixes of check")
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
	withoutStellar := regexp.MustCompile(`.*(group 147|`+server.wgName+`).*`).ReplaceAllString(nftables, "")
	f.sh("nft -f " + writeConfig(t, withoutStellar))
	typeFixes("nftables", func(edits []broken.Edit) {
		for _, edit := range edits {
			withoutStellar = editRules(t, edit, withoutStellar)
		}
		f.sh("nft -f " + writeConfig(t, withoutStellar))
	})
	reset()

	stop := f.startFirewalld()
	f.sh(server.recipe("firewalld", prefix))
	verify("firewalld")
	stop()
	stop = f.startFirewalld()
	defer stop()
	f.sh("firewall-cmd --permanent --add-port=9640/tcp --add-port=9640/udp; firewall-cmd --reload")
	typeFixes("firewalld", func([]broken.Edit) { f.sh("firewall-cmd --reload") })
}
