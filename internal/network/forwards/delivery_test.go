package forwards

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/ipam"
)

// TestChooseDelivery checks the choice of interface without containers. TestForwardedPortWithDockerNetworks in package
// integration uses real containers.
func TestChooseDelivery(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	own := directory.Endpoint{Address: addr("10.64.0.2"), HostIfname: "veth-own"}
	onBridge := directory.Endpoint{Address: addr("10.79.0.2"), DockerAddress: addr("10.79.0.129"), HostIfname: "veth-docker", Owner: ipam.Owner{Interface: "br-st1"}}
	plain := egress.Link{HostIfname: "veth-plain", Bridge: "docker0", Addr: addr("172.17.0.2")}

	toOwn := portforward.Delivery{Addr: own.Address}
	toBridge := portforward.Delivery{Addr: onBridge.DockerAddress, Bridge: "br-st1", BridgePort: "veth-docker"}
	toPlain := portforward.Delivery{Addr: plain.Addr, Bridge: "docker0", BridgePort: "veth-plain"}
	masqueraded := func(d portforward.Delivery) portforward.Delivery {
		d.Masquerade = true
		return d
	}
	for _, tt := range []struct {
		name     string
		attached []directory.Endpoint
		link     egress.Link
		tcp, udp portforward.Delivery
	}{
		{"default route in a later network", []directory.Endpoint{own, onBridge}, egress.Link{HostIfname: "veth-docker"}, toBridge, toBridge},
		{"default route on a plain bridge", []directory.Endpoint{onBridge}, plain, toPlain, toPlain},
		{"second interface", []directory.Endpoint{own}, plain, toOwn, toPlain},
		{"macvlan", []directory.Endpoint{onBridge}, egress.Link{}, masqueraded(toBridge), masqueraded(toBridge)},
		{"second interface beside a bridge that stays closed", []directory.Endpoint{own}, egress.Link{HostIfname: "veth-plain"}, toOwn, masqueraded(toOwn)},
	} {
		for protocol, want := range map[uint8]portforward.Delivery{unix.IPPROTO_TCP: tt.tcp, unix.IPPROTO_UDP: tt.udp} {
			if got := chooseDelivery(tt.attached, tt.link, protocol); got != want {
				t.Errorf("%s, protocol %d: got %+v, want %+v", tt.name, protocol, got, want)
			}
		}
	}
}
