package hostaddr

import (
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/testx"
)

// crowdedHost has a default route, a second network with a floating address, a VPN that also routes that network, a bridge
// with a virtual machine, and each kind of interface that leads to containers.
func crowdedHost(t *testing.T) *testx.NetNS {
	t.Helper()
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `add() { name=$1; shift; for a; do ip address add $a dev $name; done; ip link set $name up; }
		for name in eth0 eth1 eth2 off0 ptp0 veth0; do ip link add $name type veth peer name $name-peer; ip link set $name-peer up; done
		for name in docker0 virbr0; do ip link add $name type bridge; done; ip link add stellar0 group 147 type bridge
		for name in vpn0 stellar-wg; do ip tuntap add $name mode tun; done; ip tuntap add vm0 mode tap
		ip link set veth0 master docker0; ip link set vm0 master virbr0
		add eth0 10.0.2.15/24; add eth1 192.168.56.200/32 192.168.56.11/24; add eth2; add vpn0 100.64.0.1/32; add virbr0 192.168.122.1/24
		ip address add fd00:1::11/64 dev eth1 nodad; ip address add fd00:2::11/64 dev eth2 nodad; ip address add 10.9.0.1/24 dev off0
		add docker0 172.17.0.1/16; add stellar0 10.64.0.1/22; add stellar-wg 10.64.0.2/32; add ptp0 10.88.0.1/32
		ip route add default via 10.0.2.1; ip route add 100.64.0.0/10 dev vpn0; ip route add 192.168.56.0/25 dev vpn0`)
	return host
}

// inHost returns the text of what ask finds in the host.
func inHost[T any](t *testing.T, host *testx.NetNS, ask func(Chooser) T) (text string) {
	t.Helper()
	if err := host.Do(func() error { text = fmt.Sprint(ask(Chooser{Tunnel: "stellar-wg"})); return nil }); err != nil {
		t.Fatal(err)
	}
	return text
}

const none = "invalid IP"

func TestReachableOmitsContainers(t *testing.T) {
	t.Parallel()
	const want = "[{10.0.2.15 eth0} {192.168.56.11 eth1} {192.168.122.1 virbr0} {100.64.0.1 vpn0} {fd00:2::11 eth2}]"
	if got := inHost(t, crowdedHost(t), Chooser.Reachable); got != want {
		t.Errorf("Reachable() = %s, want %s", got, want)
	}
}

func TestResolve(t *testing.T) {
	t.Parallel()
	host := crowdedHost(t)
	for _, tt := range []struct{ setting, preferred, want string }{
		{"192.0.2.9:9640", "", "192.0.2.9"},
		{"eth1", "", "192.168.56.11"},
		{"eth1", "192.168.56.200", "192.168.56.200"},
		{"eth1", "10.0.2.15", "192.168.56.11"},
		{"eth2", "", "fd00:2::11"},
		{"docker0", "", "172.17.0.1"},
		{"eth7", "", none},
		{"192.168.56.0/24", "", "192.168.56.11"},
		{"fd00:1::/64", "", "fd00:1::11"},
		{"10.0.0.0/8", "10.64.0.1", "10.0.2.15"},
		{"10.64.0.0/10", "", none},
		{"172.16.0.0/12", "", none},
	} {
		setting, err := hostport.ParseLocal(tt.setting)
		if err != nil {
			t.Fatal(err)
		}
		preferred, _ := netip.ParseAddr(tt.preferred)
		if got := inHost(t, host, func(c Chooser) netip.Addr { return c.Resolve(setting, preferred).Addr }); got != tt.want {
			t.Errorf("Resolve(%s, %s) = %s, want %s", tt.setting, tt.preferred, got, tt.want)
		}
	}
}

func TestToward(t *testing.T) {
	t.Parallel()
	host := crowdedHost(t)
	for target, want := range map[string]string{
		"192.168.56.12": "192.168.56.11", "10.0.2.16": "10.0.2.15", "100.64.0.2": "100.64.0.1",
		"fd00:1::12": "192.168.56.11", "fd00:2::12": "fd00:2::11",
		"198.51.100.1": none, "2001:db8:1::1": none, "127.0.0.1": none,
	} {
		if got := inHost(t, host, func(c Chooser) netip.Addr { return c.Toward(netip.MustParseAddr(target)) }); got != want {
			t.Errorf("Toward(%s) = %s, want %s", target, got, want)
		}
	}
}
