package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
)

// TestMACChanges: the first packet of a neighbour reaches each successor at an address, whatever its MAC address.
func TestMACChanges(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	neighbour := b.attach("172.16.0.2")
	for _, mac := range []net.HardwareAddr{nil, {2, 0, 0, 0, 0, 0x21}, {2, 0, 0, 0, 0, 0x22}, nil} {
		c := b.container("172.16.0.3")
		c.spec.MAC = mac
		if _, _, err := b.n.Attach(t.Context(), c.spec); err != nil {
			t.Fatal(err)
		}
		if err := neighbour.pingOnce("172.16.0.3"); err != nil {
			t.Fatalf("MAC address %q: %v", mac, err)
		}
		if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
			t.Fatal(err)
		}
	}
}

// TestMACTaken: who wants a hardware address that is somebody's is refused, is told
// whose it is, and takes nobody a packet.
func TestMACTaken(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		b := newBed(t, mode).ensure()
		first := b.attach("172.16.0.2")
		chosen := b.container("172.16.0.3")
		chosen.spec.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 0x21}
		var err error
		if chosen.ep, _, err = b.n.Attach(t.Context(), chosen.spec); err != nil {
			t.Fatal(err)
		}
		mustPing(t, first, b.gateway(), "172.16.0.3")
		wants := map[string]net.HardwareAddr{
			"container default/c-172.16.0.3:eth0":               chosen.spec.MAC,
			"container default/c-172.16.0.2:eth0":               first.ep.MAC,
			"the gateway of a node":                             bridgeMACFor(testNode),
			"the host-side veth of the container at 172.16.0.2": hostMACFor(first.spec.Addr),
			"the container at 172.16.0.77":                      MACFor(netip.MustParseAddr("172.16.0.77")), // who is still to come
		}
		if !b.n.cfg.routed() {
			b.foreignPort("172.16.0.5")
			b.host.Run(t, "ip", "link", "set", "cni0", "address", "02:00:00:00:00:99")
			wants["interface cni0 on stellar0"] = net.HardwareAddr{2, 0, 0, 0, 0, 0x99}
		}
		for whose, mac := range wants {
			thief := b.container("172.16.0.9")
			thief.spec.MAC = mac
			_, _, err := b.n.Attach(t.Context(), thief.spec)
			if !errors.Is(err, ErrMACTaken) || !strings.Contains(err.Error(), "belongs to "+whose) {
				t.Errorf("%s, of %s: %v", mac, whose, err)
			}
			for _, c := range []*container{first, chosen} {
				if err := c.pingOnce(b.gateway()); err != nil {
					t.Errorf("after %s, of %s: %v", mac, whose, err)
				}
			}
		}
		if err := b.n.Detach(t.Context(), chosen.spec.Owner); err != nil {
			t.Fatal(err)
		}
		next := b.container("172.16.0.9")
		next.spec.MAC = chosen.spec.MAC
		for range 2 { // the second time it has it
			if _, _, err := b.n.Attach(t.Context(), next.spec); err != nil {
				t.Errorf("after its owner is gone: %v", err)
			}
		}
		mustPing(t, next, b.gateway(), "172.16.0.2")
	})
}

// TestMACAtOnce: of several that want one hardware address at once, one gets it.
func TestMACAtOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	errs := make([]error, 8)
	var all sync.WaitGroup
	for i := range errs {
		c := b.container(fmt.Sprintf("172.16.0.%d", 10+i))
		c.spec.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 0x21}
		all.Go(func() { _, _, errs[i] = b.n.Attach(t.Context(), c.spec) })
	}
	all.Wait()
	attached := 0
	for _, err := range errs {
		if err == nil {
			attached++
		} else if !errors.Is(err, ErrMACTaken) {
			t.Error(err)
		}
	}
	if attached != 1 {
		t.Errorf("%d containers have one hardware address", attached)
	}
}
