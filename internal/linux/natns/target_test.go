package natns

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/testx"
)

func TestLocate(t *testing.T) {
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `
		bridge() {
			ip link add $1 up type bridge; ip address add $2 dev $1; name=$1; shift 2
			for port; do ip link add $port up master $name type veth peer name p$port; ip link set p$port up; done
		}
		ip link set lo up
		bridge br-lan 192.168.1.12/24 eth0 veth0123abc
		bridge docker0 172.17.0.1/16
		bridge br-0123456789ab 172.18.0.1/16
		bridge apps 172.19.0.1/16 veth4567def
		bridge vmbr1 172.20.0.1/16
		ip route add 10.1.0.0/16 via 192.168.1.1
		ip route add 10.2.0.0/16 via 172.17.0.2
		ip route add blackhole 10.3.0.0/16`)
	for addr, want := range map[string]struct {
		place  Place
		bridge string
	}{
		"192.168.1.50":  {Outside, ""},
		"192.168.1.12":  {Host, ""},
		"192.168.1.255": {Broadcast, ""},
		"172.17.0.1":    {Host, ""},
		"172.17.0.5":    {DockerBridge, "docker0"},
		"172.18.0.5":    {DockerBridge, "br-0123456789ab"},
		"172.19.0.5":    {DockerBridge, "apps"},
		"172.20.0.5":    {Outside, ""},
		"10.1.0.5":      {Outside, ""},
		"10.2.0.5":      {Outside, ""}, // behind a VPN container
		"10.3.0.5":      {Outside, ""},
		"10.4.0.5":      {Outside, ""}, // no route, as while the LAN is down
	} {
		var place Place
		var bridge string
		err := host.Do(func() (err error) {
			place, bridge, err = Locate(netip.MustParseAddr(addr))
			return err
		})
		if err != nil || place != want.place || bridge != want.bridge {
			t.Errorf("Locate(%s) = %d, %q, %v; want %d, %q", addr, place, bridge, err, want.place, want.bridge)
		}
	}
}
