package netsetup

import (
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx/wait"
)

// TestFallback: whatever the kernel refuses, no more is allowed than wanted, or the networks
// concerned have failed.
func TestFallback(t *testing.T) {
	t.Parallel()
	grant := func(to NetworkSpec, port uint16) Grant {
		return Grant{oneNetwork.Network, to.Prefix, unix.IPPROTO_TCP, port}
	}
	of := func(all []NetworkSpec, grants ...Grant) *networkList {
		r, err := newNetworkList(oneNetwork, all, grants)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	one, both := []NetworkSpec{staging}, []NetworkSpec{staging, prod}
	have := of(one, grant(staging, 1), grant(staging, 2))
	wanted := of(both, grant(staging, 1), grant(staging, 3), grant(prod, 1))
	for _, c := range []struct {
		name   string
		takes  func(*networkList) bool
		want   *networkList
		failed []NetworkSpec
	}{
		{"no new grant", func(r *networkList) bool { return len(r.grants) < 2 }, of(both, grant(staging, 1)), nil},
		{"no new network", func(r *networkList) bool { return len(r.named()) < 2 }, of(one, grant(staging, 1)), []NetworkSpec{prod}},
		{"no grant", func(r *networkList) bool { return len(r.grants) == 0 }, of(both), nil},
		{"nothing, so a revoked grant stays", func(*networkList) bool { return false }, have, both},
	} {
		got := fallback(wanted, have, func(r *networkList) error {
			if !c.takes(r) {
				return unix.ENOMEM
			}
			return nil
		})
		if !got.equal(c.want) {
			t.Errorf("%s: in force is %+v", c.name, got)
		}
		for _, w := range both {
			if failed := unconfined(wanted, got)[w.Prefix]; failed != slices.Contains(c.failed, w) {
				t.Errorf("%s: %s has failed: %t", c.name, w.Name, failed)
			}
		}
	}
}

// lockTable has another process own a table, so that the kernel refuses to write it.
func (b *bed) lockTable(t *testing.T, table string) (unlock func()) {
	t.Helper()
	b.host.Run(t, "nft", "delete table "+table)
	nft, start := b.host.Command("nft", "-i")
	in, err := nft.StdinPipe()
	if err == nil {
		err = start()
	}
	if err == nil {
		_, err = io.WriteString(in, "add table "+table+" { flags owner; }\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "nft owns the table", func() error { return b.hostSays("owner", "nft", "list", "ruleset") })
	return func() {
		if err := errors.Join(in.Close(), nft.Wait()); err != nil {
			t.Error(err)
		}
	}
}

// TestIsolationRefused: while the kernel refuses the isolation rules, the default network works,
// and endpoints of a named one are refused or cut off.
func TestIsolationRefused(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		b := newBed(t, mode).ensure()
		b.setNetworks([]NetworkSpec{staging})
		first, running := b.attach("172.16.0.2"), b.attach("172.31.240.1")
		b.host.Run(t, "nft", "flush ruleset")
		b.n = b.network()
		// SetNetworks would reject networks that overlap. The kernel does the same.
		overlapping, _ := checkNetworks(b.n.cfg, []NetworkSpec{staging})
		overlapping = append(overlapping, localNetwork{NetworkSpec: NetworkSpec{Prefix: netip.MustParsePrefix("172.31.241.0/24"), Subnet: netip.MustParsePrefix("172.31.241.0/26")}})
		b.n.filters.setNetworks(defaultOnly(b.n.cfg).with(overlapping, nil))
		b.ensure()
		mustPing(t, b.attach("172.16.0.3"), "172.16.0.2", "192.0.2.254")
		if running.pingOnce("172.16.0.2") == nil || first.pingOnce("172.31.240.1") == nil {
			t.Error("the failed network is not isolated")
		}
		_, err := b.n.links.placementOf(netip.MustParseAddr("172.31.240.2"))
		if !errors.Is(err, rules.ErrRefused) || !strings.Contains(err.Error(), "isolation rules") || !errors.Is(b.n.NetworkFault(staging.Prefix), rules.ErrRefused) {
			t.Errorf("an address of the failed network: %v", err)
		}
		b.setNetworks([]NetworkSpec{staging})
		mustPing(t, running, "192.0.2.254")
		mustPing(t, b.attach("172.31.240.2"), "172.31.240.1")
	})
}
