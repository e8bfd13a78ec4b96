package holder

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/ipam"
)

// TestBorrow: a borrowed address costs no proposal, changes no pick, and goes to the Bind that wants it.
func TestBorrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 29))
		subnet := n.store.subnet().Prefix
		highest := lastAddr(subnet).Prev()
		synctest.Wait()
		proposals, revoked := n.store.proposals(), make(chan struct{})
		a, giveBack, err := n.Borrow(netip.Addr{}, func() { close(revoked) })
		if err != nil || a != highest || n.store.proposals() != proposals {
			t.Fatalf("borrowed %s with %d proposals: %v", a, n.store.proposals()-proposals, err)
		}
		if next, done, err := n.Borrow(highest.Prev(), nil); err != nil || next != highest.Prev().Prev() {
			t.Fatalf("second: %s, %v", next, err)
		} else {
			done()
		}
		bound := make(chan error, 1)
		go func() { bound <- n.bindErr("fixed", highest.String()) }()
		<-revoked
		synctest.Wait()
		if len(bound) > 0 {
			t.Fatal("Bind has returned a borrowed address")
		}
		giveBack()
		if err := <-bound; err != nil {
			t.Fatal(err)
		}
		for i := 0; ; i++ {
			if _, err := n.Bind(context.Background(), BindRequest{Owner: owner(string(rune('a' + i)))}); err != nil {
				break
			}
		}
		if _, _, err := n.Borrow(netip.Addr{}, nil); !errors.Is(err, ipam.ErrNoAvailableIP) {
			t.Errorf("in a full subnet: %v", err)
		}
		if a, _, err := n.BorrowBroadcast(); err != nil || a != lastAddr(subnet) {
			t.Errorf("the broadcast address: %s, %v", a, err)
		}
		if a, _, err := n.BorrowBroadcast(); !errors.Is(err, ipam.ErrNoAvailableIP) {
			t.Errorf("the broadcast address is lent twice: %s, %v", a, err)
		}
		n.mustRelease("fixed")
		if a, _, err := n.Borrow(netip.Addr{}, nil); err != nil || a != highest {
			t.Errorf("a released address: %s, %v", a, err)
		}
	})
}
