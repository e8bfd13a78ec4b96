package netsetup

import (
	"net/netip"
	"strings"
	"testing"
)

// TestHostQueriesComeFromTheNetwork: a DNS server in a container sees the host's queries come from its own
// subnet, wherever the node's part lies in it. Other connections of the host keep their source.
func TestHostQueriesComeFromTheNetwork(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b, prefix := newBed(t, mode).ensure(), netip.MustParsePrefix
		b.setNetworks([]NetworkSpec{
			{Name: "first", Prefix: prefix("10.97.0.0/22"), Subnet: prefix("10.97.0.0/24"), Internal: true},
			{Name: "later", Prefix: prefix("10.98.0.0/22"), Subnet: prefix("10.98.3.0/24")},
			{Name: "whole", Prefix: prefix("10.99.0.0/24"), Subnet: prefix("10.99.0.0/24")},
		})
		for server, want := range map[string]string{
			"10.97.0.53": "10.97.0.255", "10.98.3.53": "10.98.3.0", "10.99.0.53": "10.99.0.1", "10.99.0.1": "10.99.0.2",
			"172.16.0.53": map[bool]string{false: "172.16.0.1", true: "172.16.3.255"}[b.n.links.cfg.routed()],
		} {
			c := b.attach(server)
			serve(t, c.in, "dns", ":53")
			serve(t, c.in, "web", ":80")
			for _, network := range []string{"udp4", "tcp4"} {
				if got, err := call(b.host.Do, network, "", server+":53"); got != "dns "+want {
					t.Errorf("%s by %s: got %q (%v), want the source %s", server, network, got, err, want)
				}
			}
			if got, err := call(b.host.Do, "tcp4", "", server+":80"); strings.HasPrefix(server, "10.") && got != "web "+RoutedGateway.String() {
				t.Errorf("%s, another port: got %q (%v)", server, got, err)
			}
		}
		b.quiet()
	})
}
