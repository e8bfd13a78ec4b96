package netsetup

import (
	"net"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/testx/wait"
)

// newInternalBed returns a node with a container in the internal network staging.
func newInternalBed(t *testing.T, mode func(*Config)) (*bed, *container) {
	t.Helper()
	b := newBed(t, mode).ensure()
	internal := staging
	internal.Internal = true
	b.setNetworks([]NetworkSpec{internal, prod})
	return b, b.attach("172.31.240.1")
}

func (b *bed) setOwnDNS(own bool) {
	b.t.Helper()
	if err := b.n.SetOwnDNS(b.t.Context(), own); err != nil {
		b.t.Fatal(err)
	}
}

// expectServers calls each address by UDP and TCP. want names the server that answers there,
// "" for none.
func expectServers(t *testing.T, from *container, want map[string]string) {
	t.Helper()
	var calls sync.WaitGroup
	for to, server := range want {
		for _, network := range []string{"udp4", "tcp4"} {
			calls.Go(func() {
				try := call
				if server == "" {
					try = callClosed
				}
				answer, err := try(from.in, network, "", to)
				if got, _, _ := strings.Cut(answer, " "); got != server {
					t.Errorf("%s calls %s by %s: answer %q (%v), want %q", from.spec.Addr, to, network, answer, err, server)
				}
			})
		}
	}
	calls.Wait()
}

// TestInternalNetworkHostResolvers: an internal network reaches no resolver of its host, and
// the one at the gateway only while that is Stellar's.
func TestInternalNetworkHostResolvers(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b, c := newInternalBed(t, mode)
		gateway := b.gateway() + ":53"
		for _, at := range []string{gateway, "192.0.2.1:53", "192.0.2.1:853", "192.0.2.1:80"} {
			serve(t, b.host.Do, "host", at)
		}
		serve(t, b.attach("172.31.240.2").in, "neighbour", ":53")
		expectServers(t, b.attach("10.99.0.1"), map[string]string{gateway: "host", "192.0.2.1:53": "host", "192.0.2.1:853": "host"})

		want := map[string]string{gateway: "", "192.0.2.1:53": "", "192.0.2.1:853": "", "192.0.2.1:80": "host", "172.31.240.2:53": "neighbour"}
		expectServers(t, c, want)
		b.setOwnDNS(true)
		want[gateway] = "host"
		expectServers(t, c, want)
		b.setOwnDNS(false)
		expectServers(t, c, map[string]string{gateway: ""})
		b.quiet()
	})
}

// TestInternalNetworkPublishedResolvers: a resolver behind port 53 of the host is closed to an
// internal network, whoever has published it, and does not take the place of Stellar's.
// Replies to port 53 pass.
func TestInternalNetworkPublishedResolvers(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b, c := newInternalBed(t, mode)
		b.setOwnDNS(true)
		gateway := b.gateway() + ":53"
		serve(t, c.in, "internal", ":5300")
		if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{udp(5300, 5300)}); err != nil {
			t.Fatal(err)
		}
		var fromPort53 net.Conn
		if err := b.lan.Outside.Do(func() (err error) {
			fromPort53, err = (&net.Dialer{LocalAddr: &net.UDPAddr{Port: dnsPort}}).Dial("udp4", "192.0.2.1:5300")
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = fromPort53.Close() })
		if err := says(fromPort53, wait.Timeout); err != nil {
			t.Errorf("no reply to a client's port 53: %v", err)
		}

		serve(t, b.host.Do, "stellar", gateway)
		serve(t, b.attach("172.16.0.2").in, "published", ":5353")
		b.host.Run(t, "nft", "add table ip other; add chain ip other in { type nat hook prerouting priority dstnat; };"+
			"add rule ip other in fib daddr type local meta l4proto { tcp, udp } th dport 53 dnat to 172.16.0.2:5353")
		expectServers(t, b.attach("10.99.0.1"), map[string]string{gateway: "published", "192.0.2.1:53": "published"})
		expectServers(t, c, map[string]string{gateway: "stellar", "192.0.2.1:53": ""})
	})
}
