package exits

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/ipam"
)

func TestExitAddressesBypassTheExit(t *testing.T) {
	c, m := newCluster(t), newMachine(t)
	c.setExit("mail", "server")
	addrs := []netip.Addr{netip.MustParseAddr("203.0.113.5"), netip.MustParseAddr("2001:db8::5")}
	k := m.start()
	report := func(answer []netip.Addr, err error) {
		follow(k, c)
		k.sources.Load().PublicAddresses = func(context.Context, ipam.Node) ([]netip.Addr, error) { return answer, err }
		k.round(t.Context())
		k.fetchAddresses(t.Context(), k.State().Gateway)
		k.round(t.Context())
	}
	expect := func(when string, bypasses bool) {
		t.Helper()
		for _, a := range addrs {
			if state := k.State(); k.IsLocal(a) != bypasses || k.IsLocal(a.Next()) || len(state.Problems) > 0 {
				t.Errorf("%s, these destinations bypass the exit: %v; problems: %v", when, state.Spec.Local, state.Problems)
			}
		}
	}
	report(addrs, nil)
	expect("after the exit's answer", true)

	m.ns = testx.NewNetNS(t)
	k = m.start()
	report(nil, errors.New("no answer"))
	expect("after a reboot, with a silent exit", true)

	report(nil, nil)
	expect("after the exit has lost the addresses", false)

	report(addrs, nil)
	c.setExit("mail", "backup")
	k.round(t.Context())
	expect("with another exit", false)
}
