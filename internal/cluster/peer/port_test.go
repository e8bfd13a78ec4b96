package peer

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// A container has a route to each of its host's addresses, but its packets arrive by another interface.
func TestListenOnRefusesOtherInterfaces(t *testing.T) {
	t.Parallel()
	host, neighbour, container := testx.NewNetNS(t), testx.NewNetNS(t), testx.NewNetNS(t)
	connect := func(other *testx.NetNS, device, subnet string) {
		host.Run(t, "sh", "-ec", "ip link add "+device+" type veth peer name eth0 netns "+other.Name+
			"; ip address add "+subnet+".1/24 dev "+device+"; ip link set "+device+" up")
		other.Run(t, "sh", "-ec", "ip address add "+subnet+".2/24 dev eth0; ip link set eth0 up; ip route add default via "+subnet+".1")
	}
	connect(neighbour, "eth1", "192.168.56")
	connect(container, "veth0", "172.17.0")
	at := netip.MustParseAddrPort("192.168.56.1:9640")
	var l net.Listener
	if err := host.Do(func() (err error) { l, err = ListenOn(t.Context(), at, "eth1"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })

	dial := func() error {
		c, err := net.DialTimeout("tcp", at.String(), wait.Timeout)
		if err != nil {
			return err
		}
		return c.Close()
	}
	if err := neighbour.Do(dial); err != nil {
		t.Errorf("from the interface's network: %v", err)
	}
	if err := container.Do(dial); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("from a container: %v, want a refusal", err)
	}
}
