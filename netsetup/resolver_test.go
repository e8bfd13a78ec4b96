package netsetup

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
)

// TestDockerResolver: 127.0.0.11 leads to the DNS server although the container listens at port 53 itself,
// an attach repairs that, and the container's loopback stays closed to its link.
func TestDockerResolver(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b, _ := newInternalBed(t, func(c *Config) { mode(c); c.DNS = true })
		b.setOwnDNS(true)
		serve(t, b.host.Do, "stellar", b.gateway()+":53")
		for _, c := range []*container{b.attach("172.16.0.2"), b.attach("10.99.0.1")} {
			serve(t, c.in, "own", ":53")
			c.spec.DockerResolver = true
			for range 2 {
				if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
					t.Fatal(err)
				}
				expectServers(t, c, map[string]string{"127.0.0.11:53": "stellar", "127.0.0.1:53": "own"})
				c.run("nft", "flush", "ruleset")
			}
			if out := c.run("sysctl", "-n", "net.ipv4.conf.all.route_localnet", "net.ipv4.conf.eth0.route_localnet"); out != "0\n0\n" {
				t.Errorf("route_localnet is %s", out)
			}
		}
	})
}

// TestLocalSubnet: a container has its network's prefix, also after a repair, and can add routes through its gateway.
func TestLocalSubnet(t *testing.T) {
	t.Parallel()
	b := newBed(t, routedMode).ensure()
	c, _ := b.attach("172.16.0.2"), b.attach("172.16.0.3")
	c.run("sh", "-ec", "ip addr del 172.16.0.2/12 dev eth0")
	for range 2 {
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatal(err)
		}
	}
	if out := c.run("ip", "-4", "-o", "addr", "show", "eth0"); strings.Count(out, "inet ") != 1 || !strings.Contains(out, "172.16.0.2/12") {
		t.Errorf("the addresses are\n%s", out)
	}
	c.run("ip", "route", "add", "192.168.1.0/24", "via", "169.254.1.1")
	c.run("ip", "route", "del", "default")
	mustPing(t, c, "172.16.0.3")
}

// TestPublishDHCPPort: a DHCP server answers a relay at its published port.
func TestPublishDHCPPort(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		c := b.attach("172.16.0.2")
		serve(t, c.in, "dhcp", ":67")
		if err := b.n.Publish(t.Context(), c.spec.Owner, c.spec.Addr, []publish.Port{udp(67, 67)}); err != nil {
			t.Fatal(err)
		}
		if got, err := call(b.lan.Outside.Do, "udp4", "", "192.0.2.1:67"); !strings.HasPrefix(got, "dhcp ") {
			t.Errorf("got %q: %v", got, err)
		}
	})
}
