package netsetup

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestBlockPlainFrom: packets from a listed subnet reach containers, clients, the host and other
// peers by the tunnel only, also after nft has saved and loaded the table. The rest of the cluster's
// range is not affected.
func TestBlockPlainFrom(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const tunnel, container, client, listed, other, transit, byTunnel = "wg0", "172.16.0.2", "172.16.0.99", "172.16.8.9", "172.16.16.9", "172.16.20.9", "172.16.12.9"
		b := newBed(t, mode, func(c *Config) { c.Tunnel, c.Uplinks = tunnel, []string{"eth0", tunnel} })
		far := testx.NewNetNS(t) // all that is behind the tunnel, for which a wire stands in
		b.host.Run(t, "ip", "link", "add", tunnel, "type", "veth", "peer", "name", tunnel, "netns", far.Name)
		for _, end := range []*testx.NetNS{b.host, far} {
			end.Run(t, "ip", "link", "set", tunnel, "address", "02:00:00:00:00:01", "arp", "off", "up")
		}
		b.host.Run(t, "ip", "address", "add", "172.16.0.0/32", "dev", tunnel)
		b.host.Run(t, "sysctl", "-qw", "net.ipv4.ip_forward=1")
		b.ensure().attach(container)
		nodes := []netip.Addr{netip.MustParseAddr(listed), netip.MustParseAddr(other), netip.MustParseAddr(byTunnel)} // Only nodes reach a client.
		if err := b.n.SetNodeAddresses(t.Context(), nodes, nil, true); err != nil {
			t.Fatal(err)
		}
		for _, a := range []string{client, transit, byTunnel} {
			far.Run(t, "ip", "address", "add", a+"/32", "dev", tunnel)
			b.host.Run(t, "ip", "route", "add", a, "dev", tunnel)
		}
		far.Run(t, "ip", "route", "add", "default", "dev", tunnel)
		for _, a := range []string{listed, other} {
			b.lan.Outside.Run(t, "ip", "address", "add", a+"/32", "dev", "lan")
			b.host.Run(t, "ip", "route", "add", a, "via", "192.0.2.254")
		}
		b.lan.Outside.Run(t, "ip", "route", "add", "172.16.0.0/12", "via", "192.0.2.1")
		want := func(when string, from *testx.NetNS, source string, passes bool) {
			t.Helper()
			timeout := map[bool]string{true: pingTimeout, false: "0.3"}[passes]
			for _, to := range []string{container, client, "192.0.2.1", transit} {
				if _, err := from.Output("ping", "-n", "-c", "1", "-W", timeout, "-I", source, to); (err == nil) != passes {
					t.Errorf("%s: %s to %s: %v, want passing = %t", when, source, to, err, passes)
				}
			}
		}
		want("before", b.lan.Outside, listed, true)

		// Two touch, and one lies inside another.
		subnets := []netip.Prefix{netip.MustParsePrefix("172.16.12.0/22"), netip.MustParsePrefix("172.16.8.0/24"), netip.MustParsePrefix("172.16.8.0/22")}
		if err := b.n.BlockPlainFrom(subnets); err != nil {
			t.Fatal(err)
		}
		saved := filepath.Join(t.TempDir(), "saved.nft")
		text := "delete table ip stellar\n" + b.host.Run(t, "nft", "list", "table", "ip", layout.Table) + "\n"
		if err := os.WriteFile(saved, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"blocked", "loaded by nft"} {
			want(when, b.lan.Outside, listed, false)
			want(when, b.lan.Outside, other, true)
			want(when, far, byTunnel, true)
			b.host.Run(t, "nft", "-f", saved)
		}

		if err := b.network().BlockPlainFrom(nil); err != nil { // a later process
			t.Fatal(err)
		}
		want("unblocked", b.lan.Outside, listed, true)
		if out := b.host.Run(t, "nft", "list", "ruleset"); strings.Contains(out, "tunnel-only") {
			t.Errorf("the empty set stays:\n%s", out)
		}
	})
}
