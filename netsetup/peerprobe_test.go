package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestProbesAreReset: a node's probe is refused although both hosts drop by default, also on a plain path,
// and after nft has saved and loaded the rules. A container's is left to the host's filter.
func TestProbesAreReset(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft")
	t.Run("tunnel", func(t *testing.T) { testProbesAreReset(t, "wg0", "wg0") })
	t.Run("plain", func(t *testing.T) { testProbesAreReset(t, "lan0", "") })
}

func testProbesAreReset(t *testing.T, link, tunnel string) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const node, container = "172.16.4.1", "172.16.4.2"
		b := newBed(t, mode, func(c *Config) { c.Tunnel, c.Uplinks, c.ProbePort = tunnel, []string{link}, 9 })
		peer := testx.NewNetNS(t)
		b.host.Run(t, "ip", "link", "add", link, "type", "veth", "peer", "name", link, "netns", peer.Name)
		for _, end := range []*testx.NetNS{b.host, peer} {
			end.Run(t, "ip", "link", "set", link, "address", "02:00:00:00:00:01", "arp", "off", "up")
			end.Run(t, "nft", "table inet filter { chain input { type filter hook input priority 0; policy drop; ct state invalid drop; ct state established,related accept; }; }")
		}
		b.host.Run(t, "nft", "table inet filter { chain output { type filter hook output priority 0; policy drop; ct state established,related accept; }; }")
		b.host.Run(t, "ip", "address", "add", "172.16.0.0/32", "dev", link)
		for _, addr := range []string{node, container} {
			peer.Run(t, "ip", "address", "add", addr+"/32", "dev", link)
			b.host.Run(t, "ip", "route", "add", addr, "dev", link)
		}
		peer.Run(t, "ip", "route", "add", "default", "dev", link)
		if err := b.ensure().n.SetNodeAddresses(t.Context(), []netip.Addr{netip.MustParseAddr(node)}, nil, true); err != nil {
			t.Fatal(err)
		}
		saved := filepath.Join(t.TempDir(), "saved.nft")
		if err := os.WriteFile(saved, []byte("flush ruleset\n"+b.host.Run(t, "nft", "list", "ruleset")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, when := range []string{"written", "loaded by nft"} {
			for from, timeout := range map[string]time.Duration{node: wait.Timeout, container: 300 * time.Millisecond} {
				err := peer.Do(func() error {
					_, err := (&net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp4", "172.16.0.0:9")
					return err
				})
				if errors.Is(err, syscall.ECONNREFUSED) != (from == node) {
					t.Errorf("%s, from %s: %v", when, from, err)
				}
			}
			b.host.Run(t, "nft", "-f", saved)
		}
	})
}
