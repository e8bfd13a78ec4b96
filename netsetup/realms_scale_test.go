package netsetup

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// manyRealms are a hundred networks with ten grants each.
func manyRealms(first netip.Prefix) (all []Realm, grants []Grant) {
	for i := range 100 {
		base := netip.AddrFrom4([4]byte{172, 31, byte(i), 0})
		all = append(all, Realm{Name: fmt.Sprint("n", i), Prefix: netip.PrefixFrom(base, 24), Subnet: netip.PrefixFrom(base, 26)})
		for port := range 9 {
			grants = append(grants, Grant{all[i].Prefix, all[max(0, i-1)].Prefix, unix.IPPROTO_TCP, uint16(port + 1)})
		}
		grants = append(grants, Grant{From: first, To: all[i].Prefix, Protocol: unix.IPPROTO_TCP, Port: 80})
	}
	return all, grants
}

// TestManyRealms: among a hundred networks and a thousand grants, the granted port is open
// and no other, and a single grant can be revoked.
func TestManyRealms(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		all, grants := manyRealms(b.cfg.Network)
		b.setRealms(all, grants...)
		ends := []*container{b.attach("172.16.0.2"), b.attach(all[len(all)-1].Subnet.Addr().Next().String())}
		for _, c := range ends {
			c.listen(80)
			c.listen(81)
		}
		check := func(want string) {
			t.Helper()
			if got := strings.Join(openWays(t, ends, want, 80, 81), ", "); got != want {
				t.Errorf("open are %q, want %q", got, want)
			}
		}
		check("1>2 tcp 80")
		b.setRealms(all, grants[:len(grants)-1]...)
		check("")
	})
}
