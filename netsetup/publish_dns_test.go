package netsetup

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
)

// TestPublishDNSPort: port 53 of the host leads to a container, while the gateway and the stub of
// systemd-resolved keep theirs.
func TestPublishDNSPort(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b, internal := newInternalBed(t, func(c *Config) { mode(c); c.DNS = true })
		b.setOwnDNS(true)
		gateway := b.gateway() + ":53"
		atGateway := udp(53, 53)
		atGateway.Host = netip.MustParseAddr(b.gateway())
		plain, named := b.attach("172.16.0.2"), b.attach("10.99.0.1")
		if err := b.n.Publish(t.Context(), plain.spec.Owner, plain.spec.Addr, []publish.Port{atGateway}); !isTaken(err) {
			t.Errorf("the gateway's port, while the DNS server is down: %v", err)
		}
		serve(t, b.host.Do, "stellar", gateway)
		serve(t, b.host.Do, "resolved", "127.0.0.53:53")

		for _, c := range []*container{plain, named} {
			name := c.spec.Addr.String()
			serve(t, c.in, name, ":53")
			list := []publish.Port{udp(53, 53), tcp(53, 53)}
			list[0].Private = c == named
			if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, list); err != nil {
				t.Fatal(err)
			}
			for _, from := range []*container{plain, named, internal} {
				expectServers(t, from, map[string]string{gateway: "stellar"})
			}
			expectServers(t, c, map[string]string{"192.0.2.1:53": name})
			for _, network := range []string{"udp4", "tcp4"} {
				for to, want := range map[string]string{gateway: "stellar", "127.0.0.53:53": "resolved", "192.0.2.1:53": name} {
					if got, err := call(b.host.Do, network, "", to); !strings.HasPrefix(got, want+" ") {
						t.Errorf("the host calls %s by %s: %q (%v), want %s", to, network, got, err, want)
					}
				}
			}
			if got, err := call(b.lan.Outside.Do, "tcp4", "", "192.0.2.1:53"); !strings.HasPrefix(got, name+" ") {
				t.Errorf("the LAN: %q (%v), want %s", got, err, name)
			}
			if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, nil); err != nil {
				t.Fatal(err)
			}
		}

		var other net.PacketConn
		if err := b.host.Do(func() (err error) { other, err = net.ListenPacket("udp4", "192.0.2.1:53"); return err }); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = other.Close() }()
		if err := b.n.Publish(t.Context(), plain.spec.Owner, plain.spec.Addr, []publish.Port{udp(53, 53)}); !isTaken(err) {
			t.Errorf("the port of another DNS server: %v", err)
		}
	})
}

func isTaken(err error) bool {
	_, ok := errors.AsType[*publish.TakenError](err)
	return ok
}
