package netsetup

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
)

// networkConfiguration returns what Stellar may change in a container's network namespace.
func (c *container) networkConfiguration() string {
	c.t.Helper()
	return c.run("sh", "-ec", `ip -br -4 address; ip -4 route show table all; ip -4 rule; ip -6 rule; nft list tables
		grep -r . /proc/sys/net/ipv4/conf /proc/sys/net/ipv4/*fwmark*`)
}

// onPlainDockerNetwork returns a Docker container that has Docker's interface, and is not attached yet.
func (b *bed) onPlainDockerNetwork(lease string) *container {
	b.t.Helper()
	c := b.container(lease)
	c.spec.Owner.Namespace, c.spec.Owner.Interface, c.spec.Ifname = dockerstate.Namespace, "stellar0", "stellar0"
	c.spec.DefaultRoute, c.spec.OwnTable = false, true
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf("ip link add veth%[1]d type veth peer name eth0 netns %[1]d; ip link set veth%[1]d up", c.pid))
	c.run("sh", "-ec", "ip address add 192.168.80.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.80.1")
	return c
}

// TestCleanupInsideContainers checks that a later process restores each kind of running container, and spares the
// container's own rules.
func TestCleanupInsideContainers(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.DNS = true }).ensure()
	b.host.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add 172.31.192.128/20 dev %[1]s; ip link set %[1]s up", meshBridge))
	other := NetworkSpec{Name: "other", Prefix: netip.MustParsePrefix("172.31.224.0/20"), Subnet: netip.MustParsePrefix("172.31.224.0/24")}
	b.setNetworks([]NetworkSpec{mesh, other}, Grant{From: mesh.Prefix, To: other.Prefix})
	if _, err := b.n.DockerNetwork(t.Context(), "mesh"); err != nil {
		t.Fatal(err)
	}

	connected := b.onPlainDockerNetwork("172.31.224.2")
	connected.spec.Connected, connected.spec.ConnectedAddr = true, netip.MustParseAddr("192.168.80.2")
	labelled := b.onPlainDockerNetwork("172.16.0.3")
	managed := b.onBridge("172.31.192.2", "172.31.192.129")
	managed.spec.Owner.Namespace, managed.spec.Multihomed = dockerstate.Namespace, true
	ofNerdctl := b.container("172.16.0.2")
	ofNerdctl.spec.DockerResolver, ofNerdctl.spec.Multihomed = true, true

	containers := map[string]*container{"connected": connected, "labelled": labelled, "managed": managed, "nerdctl": ofNerdctl}
	before := map[string]string{}
	for name, c := range containers {
		c.run("sh", "-ec", "ip link set lo up; nft add table ip own; ip rule add priority 100 table 7; ip route add blackhole 10.9.0.0/16 table 7")
		before[name] = c.networkConfiguration()
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.networkConfiguration() == before[name] {
			t.Fatalf("%s: the attach has changed nothing", name)
		}
		if c == ofNerdctl {
			continue
		}
		if err := dnsrelay.WriteRules(c.ns.file, dnsrelay.Failover{}); err != nil {
			t.Fatal(err)
		}
	}

	later := b.nextProcess().n
	if got, err := later.ListConnected(); err != nil || len(got) != 1 || got[0].Owner != connected.spec.Owner {
		t.Errorf("ListConnected = %+v, %v; want only %s", got, err, connected.spec.Owner)
	}
	if err := later.Cleanup(t.Context()); err != nil {
		t.Fatal(err)
	}
	for name, c := range containers {
		if diff := cmp.Diff(before[name], c.networkConfiguration()); diff != "" {
			t.Errorf("%s after Cleanup (-want +got):\n%s", name, diff)
		}
	}
}
