package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// TestForeignLinkOfAttachedContainer calls another node from a container whose default route is another program's
// bridge. The request leaves only while the container is in a Stellar network too.
func TestForeignLinkOfAttachedContainer(t *testing.T) {
	t.Parallel()
	const tunnel, peerAddr = "stellar-wg", "172.16.4.1"
	b := newBed(t, routedMode, func(c *Config) { c.Tunnel = tunnel })
	peer, guest := testx.NewNetNS(t), b.plugIn("podman0", "veth0")
	b.host.Run(t, "ip", "link", "add", tunnel, "up", "type", "veth", "peer", "name", "eth0", "netns", peer.Name)
	b.host.Run(t, "ip", "route", "add", peerAddr, "dev", tunnel)
	peer.Run(t, "sh", "-ec", "ip address add "+peerAddr+" dev eth0; ip link set eth0 up; ip route add default via 192.168.9.1 dev eth0 onlink")
	awaitRequest := func(arrives bool) { // Nothing listens, so a request that arrives is refused.
		t.Helper()
		wait.Until(t, "a request to the other node", func() error {
			err := guest.Do(func() error {
				_, err := (&net.Dialer{Timeout: 300 * time.Millisecond}).DialContext(t.Context(), "tcp4", peerAddr+":9642")
				return err
			})
			if errors.Is(err, syscall.ECONNREFUSED) != arrives {
				return fmt.Errorf("want arrival %t: %w", arrives, err)
			}
			return nil
		})
	}
	b.ensure().setNetworks([]NetworkSpec{staging})
	awaitRequest(true)
	if err := b.n.SetNodeAddresses(t.Context(), []netip.Addr{netip.MustParseAddr(peerAddr)}, nil, true); err != nil {
		t.Fatal(err)
	}
	b.run()
	awaitRequest(false)
	awaitPing(t, peer, "192.168.9.2", true)

	pid, _ := testx.StartSleeper(t, guest)
	c := b.containerOf(pid, "172.31.240.1")
	c.spec.Owner.Interface, c.spec.DefaultRoute = "stellar0", false
	if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
		t.Fatal(err)
	}
	awaitRequest(true)
	if err := nftsave.RoundTrip(t, b.host); err != nil {
		t.Error(err)
	}
	if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
		t.Fatal(err)
	}
	awaitRequest(false)
}
