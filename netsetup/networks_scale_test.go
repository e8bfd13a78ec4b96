package netsetup

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// manyNetworks returns n networks with ten grants each.
func manyNetworks(first netip.Prefix, n int) (all []NetworkSpec, grants []Grant) {
	for i := range n {
		base := netip.AddrFrom4([4]byte{172, byte(31 - i/256), byte(i), 0})
		all = append(all, NetworkSpec{Name: fmt.Sprint("n", i), Prefix: netip.PrefixFrom(base, 24), Subnet: netip.PrefixFrom(base, 26)})
		for port := range 9 {
			grants = append(grants, Grant{all[i].Prefix, all[max(0, i-1)].Prefix, unix.IPPROTO_TCP, uint16(port + 1)})
		}
		grants = append(grants, Grant{From: first, To: all[i].Prefix, Protocol: unix.IPPROTO_TCP, Port: 80})
	}
	return all, grants
}

// TestManyNetworks: among more networks and grants than one netlink message holds, the granted
// ports are open and no other, and a single grant can be revoked.
func TestManyNetworks(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		all, grants := manyNetworks(b.cfg.Network, 300)
		b.setNetworks(all, grants...)
		ends := []*container{b.attach("172.16.0.2")}
		for _, w := range all[254:256] { // the highest addresses are the last elements of a set
			ends = append(ends, b.attach(w.Subnet.Addr().Next().String()))
		}
		for _, c := range ends {
			c.listen(80)
			c.listen(9)
		}
		check := func(want string) {
			t.Helper()
			if got := strings.Join(openWays(t, ends, want, 80, 9), ", "); got != want {
				t.Errorf("open are %q, want %q", got, want)
			}
		}
		check("1>2 tcp 80, 1>3 tcp 80, 3>2 tcp 9")
		b.setNetworks(all, slices.DeleteFunc(grants, func(g Grant) bool { return g.To == all[254].Prefix && g.Port == 9 })...)
		check("1>2 tcp 80, 1>3 tcp 80")
	})
}
