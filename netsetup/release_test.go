//go:build release

package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/testx"
)

// fullSubnet is all but one of the addresses of a /20.
const fullSubnet = 4093

// TestFullSubnet is TestManyEndpoints with as many endpoints as a /20 has addresses.
func TestFullSubnet(t *testing.T) { testManyEndpoints(t, fullSubnet, 20) }

// somePairs is of how many containers each has to find another.
const somePairs = 300

// member is an endpoint in a namespace without a process.
type member struct {
	space *testx.NetNS
	spec  Spec
}

// TestFull: a bridge with as many endpoints as it takes. Each is reached from the
// host, and from another one that knows no address yet; one more is refused.
func TestFull(t *testing.T) {
	b := newBed(t).ensure()
	members := make([]member, MaxEndpoints+1)
	addr := netip.MustParseAddr("172.16.0.2")
	for i := range members {
		space := testx.NewNetNS(t)
		ns, err := b.n.OpenPath(space.Path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ns.Close() })
		members[i] = member{space, Spec{Owner: owner("c-" + addr.String()), Addr: addr, DefaultRoute: true, NS: ns}}
		addr = addr.Next()
	}
	last := members[MaxEndpoints]
	last.spec.Addr = netip.MustParseAddr("172.16.0.2") // the subnet has no other
	last.spec.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 1} // nobody else's
	members = members[:MaxEndpoints]

	each(t, members, func(_ int, m member) error {
		_, _, err := b.n.Attach(t.Context(), m.spec)
		return err
	})
	_, _, err := b.n.Attach(t.Context(), last.spec)
	if !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), "1021") || !strings.Contains(err.Error(), "routed") {
		t.Errorf("one more: %v", err)
	}

	foreign := b.foreignPort("172.16.3.254")                                            // the address that is nobody's in this test
	if err := b.n.Detach(t.Context(), members[len(members)-1].spec.Owner); err != nil { // 172.16.3.254
		t.Fatal(err)
	}
	members = members[:len(members)-1]
	each(t, members, func(_ int, m member) error { return pingFrom(b.host, m.spec.Addr) })
	// Not all: what containers resolve counts in one table of the machine, which by
	// default has room for 1,024 (net.ipv4.neigh.default.gc_thresh3).
	each(t, members[:somePairs], func(i int, m member) error { return pingFrom(m.space, members[len(members)-1-i*3].spec.Addr) })
	// A port that is not ours finds them and is found.
	for _, m := range []member{members[0], members[500], members[len(members)-1]} {
		if err := errors.Join(pingFrom(foreign, m.spec.Addr), pingFrom(m.space, netip.MustParseAddr("172.16.3.254"))); err != nil {
			t.Error(err)
		}
	}
}

// each calls fn for all members, eight at a time.
func each(t *testing.T, members []member, fn func(int, member) error) {
	t.Helper()
	var g errgroup.Group
	g.SetLimit(8)
	for i, m := range members {
		g.Go(func() error {
			err := fn(i, m)
			if err != nil {
				t.Log(i, m.space.Name, err)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

// pingFrom sends one echo request: the first packet must pass.
func pingFrom(from *testx.NetNS, to netip.Addr) error {
	if _, err := from.Output("ping", "-n", "-q", "-c", "1", "-W", pingTimeout, to.String()); err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	return nil
}
