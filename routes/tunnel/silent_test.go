//go:build release

package tunnel

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestKernelSilentPeers: peers that are dialled again keep endpoint, keepalive and subnets, also
// where wgctrl splits its calls. It does so only for the kernel's WireGuard (packaging/kernels.sh).
func TestKernelSilentPeers(t *testing.T) {
	for _, size := range [][2]int{{50, 1}, {2, 300}} {
		t.Run(fmt.Sprintf("%d peers with %d subnets", size[0], size[1]), func(t *testing.T) {
			host, peers := testx.NewLAN(t, 1).Hosts[0], crowd(size[0], size[1])
			name := fmt.Sprintf("s%d", os.Getpid()%100000)
			host.WireGuard(t, name)
			err := host.Do(func() error {
				d, err := Open(Config{Name: name, Port: 9640, Private: Key{1}, Address: netip.MustParseAddr("172.16.0.1")}, func() ([]Peer, bool) { return peers, true })
				if err != nil {
					return err
				}
				defer func() { _ = d.Close() }()
				attempts := map[Key]attempt{}
				for attempts[peers[0].Key].tries < 3 {
					if _, _, err := d.round(attempts); err != nil {
						return err
					}
					r, _, err := d.read(peers, attempts)
					if err != nil {
						return err
					}
					for _, p := range peers {
						wantKeepalive := keepalive
						if attempts[p.Key].tries == 0 && yields(d.public, p) {
							wantKeepalive = 0
						}
						if h := r.peers[p.Key]; h.Endpoint != p.At[0] || h.keepalive != wantKeepalive || !slices.Equal(sorted(h.subnets), p.Subnets) {
							return fmt.Errorf("after %d tries %s has endpoint %s, keepalive %s and %d subnets", h.Tries, p.Node, h.Endpoint, h.keepalive, len(h.subnets))
						}
					}
					time.Sleep(fastInterval)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}
