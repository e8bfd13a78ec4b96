package hostaddr

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestAddresses: both families come by interface, an alias under its interface's name, and a
// point-to-point address as the host's own.
func TestAddresses(t *testing.T) {
	t.Parallel()
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `ip link add one index 10 type veth peer name two index 11
		ip address add 192.0.2.1/24 dev one; ip address add 198.51.100.1/25 dev one label one:1
		ip address add 2001:db8::1/64 dev one; ip address add 10.0.0.1 peer 10.0.0.2/32 dev two
		ip address add 192.0.2.2/24 dev two`)
	var got, uplinks []string
	if err := host.Do(func() error {
		for name, p := range addresses() {
			if name != "lo" {
				got = append(got, name+" "+p.String())
			}
		}
		uplinks = Uplinks(netip.MustParseAddr("192.0.2.2"))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	want := []string{"one 192.0.2.1/24", "one 198.51.100.1/25", "one 2001:db8::1/64", "two 10.0.0.1/32", "two 192.0.2.2/24"}
	if !slices.Equal(got, want) {
		t.Errorf("addresses %q, want %q", got, want)
	}
	if want := []string{"two", "one"}; !slices.Equal(uplinks, want) {
		t.Errorf("uplinks %q, want %q", uplinks, want)
	}
}

// Outward must take routes and addresses from the same namespace, wherever the main thread is.
func TestOutwardSkipsVPN(t *testing.T) {
	t.Parallel()
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `ip link add uplink type veth peer name router; ip tuntap add vpn mode tun
		ip link set uplink up; ip link set router up; ip link set vpn up
		ip address add 198.51.100.2/24 dev uplink; ip route add default via 198.51.100.1
		ip address add 10.8.0.2/24 dev vpn; ip route add 128.0.0.0/1 dev vpn`)
	var got netip.Addr
	if err := host.Do(func() error { got = Outward(); return nil }); err != nil {
		t.Fatal(err)
	}
	if want := netip.MustParseAddr("198.51.100.2"); got != want {
		t.Errorf("Outward() = %v, want %v", got, want)
	}
}
